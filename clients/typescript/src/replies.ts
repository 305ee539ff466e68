/** Reads raw replies, in any of ioredis's protocols and reply mappings. */

import { typed } from './errors';
import type { Level } from './terms';

export type Fields = Partial<Record<string, Buffer | string | number | null>>;

/** The metadata of a reply. */
export interface Achieved {
  /** The level that was met. */
  readonly level: Level;
  /** Whether the reply reflects unresolved writes. */
  readonly tentative: boolean;
  /** The commit timestamp of the value. */
  readonly version: bigint;
  /** The timestamp of the state that was read. */
  readonly asOf: bigint;
  /** An upper bound on the age of that state, if one is known. */
  readonly ageMs: number | undefined;
  /** The node whose state was used. */
  readonly node: number;
  /** For `JSON.stringify`: the timestamps become strings. */
  toJSON?(): object;
}

function toJSON(this: object): object {
  const kept = Object.entries(this).filter(([, value]) => !Buffer.isBuffer(value));
  return Object.fromEntries(
    kept.map(([name, value]) => [name, typeof value === 'bigint' ? String(value) : value]),
  );
}

/** Lets `JSON.stringify` accept an object with `bigint` fields. The method is not enumerable. */
export function withToJSON<T extends object>(value: T): T {
  return Object.defineProperty(value, 'toJSON', { value: toJSON });
}

/** Reads a map, or an array of names and values. */
export function fields(reply: unknown): Fields {
  if (!Array.isArray(reply)) return reply as Fields;
  const result: Fields = {};
  for (let at = 0; at < reply.length; at += 2) result[String(reply[at])] = reply[at + 1] as Fields[string];
  return result;
}

/** Returns the reply, or throws it if it is an error. */
export function checked(reply: unknown): unknown {
  if (reply instanceof Error) throw typed(reply);
  return reply;
}

export function parseAchieved(meta: Fields): Achieved {
  return withToJSON({
    level: String(meta.level) as Level,
    tentative: String(meta.state) === 'tentative',
    version: BigInt(String(meta.version)),
    asOf: BigInt(String(meta.as_of)),
    ageMs: meta.age_ms === null ? undefined : Number(meta.age_ms),
    node: Number(meta.node),
  });
}
