/** The level and the options of a request. */

export type Level = 'linearizable' | 'sequential' | 'causal' | 'eventual';
/** A level, or several to try in order, such as `linearizable;50ms, sequential`. */
export type Ladder = Level | `${Level}${';' | ','}${string}`;

export interface LevelOptions {
  /** A read fails instead of returning state that may be older. */
  readonly maxStalenessMs?: number;
  /** Limits each attempt, and replaces `retryForMs`. */
  readonly deadlineMs?: number;
  /** The number of nodes on which a tentative write is durable before the reply. */
  readonly acks?: number;
}

export interface Terms extends LevelOptions {
  readonly level: Ladder;
}

export const LINEARIZABLE: Terms = { level: 'linearizable' };

export function mayBeWeak({ level }: Terms): boolean {
  return /causal|eventual/i.test(level);
}

/** The arguments for WITH and CONSISTENCY. */
export function termWords({ level, maxStalenessMs, deadlineMs, acks }: Terms): (string | number)[] {
  const options = Object.entries({
    MAXSTALE: maxStalenessMs && Math.floor(maxStalenessMs),
    DEADLINE: deadlineMs && Math.ceil(deadlineMs),
    ACKS: acks,
  });
  return [level, ...options.flatMap(([name, value]) => (value === undefined ? [] : [name, value]))];
}
