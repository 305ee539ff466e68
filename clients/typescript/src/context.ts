/** What a request runs with, and its retry policy. */

import { setTimeout as sleep } from 'node:timers/promises';
import { isTemporary, SessionError } from './errors';
import { optionsOf } from './ioredis';
import type { Limits } from './link';
import type { Session } from './session';
import type { Terms } from './terms';
import type { Transport } from './transport';

const FIRST_DELAY_MS = 5;
export const MAX_DELAY_MS = 200;
/** Shards remember request IDs for ten minutes. A later resend would be applied again. */
const MAX_RETRY_MS = 300_000;

/** Watches and locks set `timeoutMs`, and so get private connections. */
export interface Context extends Limits {
  readonly transport: Transport;
  readonly session: Session;
  readonly terms: Terms;
  /** Whether change streams take precedence over stored keys of the same name. */
  readonly isWatch?: boolean;
  readonly retryForMs: number;
}

/** The limits of an exchange on a private connection. */
export function limitsOf({ transport, timeoutMs, signal }: Context, blocks = false): Limits {
  const { commandTimeout, socketTimeout } = optionsOf(transport.client);
  return { timeoutMs: timeoutMs ?? (blocks ? undefined : (commandTimeout ?? socketTimeout)), signal };
}

/** Calls `attempt` until it succeeds, fails permanently or runs out of time. */
export async function retry<T>(
  { session, terms, retryForMs }: Context,
  attempt: (token: string) => Promise<T>,
  isSafe = () => true,
): Promise<T> {
  const until = performance.now() + Math.min(terms.deadlineMs ?? retryForMs, MAX_RETRY_MS);
  for (let delay = FIRST_DELAY_MS; ; delay = Math.min(2 * delay, MAX_DELAY_MS)) {
    const token = session.token ?? 'new';
    try {
      return await attempt(token);
    } catch (error) {
      if (error instanceof SessionError && session.recover(token)) continue;
      if (!isTemporary(error) || !isSafe() || performance.now() + delay >= until) throw error;
      await sleep(delay);
    }
  }
}
