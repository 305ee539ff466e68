/** What a request runs with, and its retry policy. */

import { setTimeout as sleep } from 'node:timers/promises';
import { isTemporary } from './errors';
import { optionsOf } from './ioredis';
import type { Limits } from './link';
import type { Node } from './node';
import type { Word } from './request';
import type { Session } from './session';
import type { Terms } from './terms';
import type { Transport } from './transport';

const FIRST_DELAY_MS = 5;
export const MAX_DELAY_MS = 200;
export const DEFAULT_RETRY_MS = 5000;
/** Shards remember request IDs for ten minutes. A later resend would be applied again. */
const MAX_RETRY_MS = 300_000;

/** Watches and locks set `timeoutMs`, and so get connections of their own. */
export interface Context extends Limits {
  readonly transport: Transport;
  readonly session: Session;
  readonly terms: Terms;
  /** Whether change streams take precedence over stored keys of the same name. */
  readonly isWatch?: boolean;
  readonly retryForMs: number;
}

/** The limits of an exchange. */
export function limitsOf({ transport, timeoutMs, signal }: Context, blocks = false): Limits {
  const { commandTimeout, socketTimeout } = optionsOf(transport.client);
  return { timeoutMs: timeoutMs ?? (blocks ? undefined : (commandTimeout ?? socketTimeout)), signal };
}

interface Policy {
  /** Its leader gets the attempts, if it works. */
  readonly key?: Word;
  /** Whether another attempt may follow. */
  readonly isSafe?: () => boolean;
  /** For a blocking command, the time counts from the first failure. */
  readonly blocks?: boolean;
}

/**
 * Calls `attempt` until it succeeds, fails permanently or runs out of time. If the first attempt
 * outlasts the default time, as the transfer of a large value can, that time counts from its failure.
 */
export async function retry<T>(
  context: Context,
  attempt: (node: Node, token: string) => Promise<T>,
  { key, isSafe, blocks }: Policy = {},
): Promise<T> {
  const { transport, session, terms, retryForMs, signal } = context;
  let mayRestart = retryForMs === DEFAULT_RETRY_MS && terms.deadlineMs === undefined;
  const limitMs = Math.min(terms.deadlineMs ?? retryForMs, MAX_RETRY_MS);
  let until = blocks ? Infinity : performance.now() + limitMs;
  for (let delay = FIRST_DELAY_MS; ; delay = Math.min(2 * delay, MAX_DELAY_MS)) {
    const token = session.token ?? 'new';
    let node: Node | undefined;
    try {
      node = await transport.choose(key);
      return await attempt(node, token);
    } catch (error) {
      if (session.recover(token, error)) continue;
      if (!isTemporary(error) || signal?.aborted) throw error;
      transport.avoid(node);
      if (mayRestart && performance.now() >= until && !limitsOf(context).timeoutMs) until = Infinity;
      mayRestart = false;
      until = Math.min(until, performance.now() + limitMs);
      if (isSafe?.() === false || performance.now() + delay >= until) throw error;
      await sleep(delay);
    }
  }
}
