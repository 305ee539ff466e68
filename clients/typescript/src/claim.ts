/**
 * The commands of a lock: a key with a unique value and an expiry.
 *
 * The holder counts the time to live from when it sent a write, on its monotonic clock, and
 * subtracts a margin for the differences between the nodes' clocks.
 */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RedisKey } from 'ioredis';
import { call } from './call';
import { type Context, MAX_DELAY_MS } from './context';
import { isTemporary, LockTimeoutError } from './errors';
import type { WatchEvent } from './events';
import { prefixOf } from './ioredis';
import { concat, request } from './request';
import { Session } from './session';
import { LINEARIZABLE } from './terms';
import { BLOCK_MS, Follower } from './watch';

/** Node's timers overflow after 24.8 days. */
const MAX_TTL_MS = 24 * 86_400_000;
const MAX_KEY_BYTES = 1024;
const MAX_CLOCK_OFFSET_MS = 500;
const TIMEOUT_MS = 3000;

export interface LockOptions {
  /** The lock expires after this time unless it is renewed. The default is 10 seconds. */
  readonly ttlMs?: number;
  /** Limits the wait for another holder. With 0, the client tries once. */
  readonly waitMs?: number;
  /** Names the holder in the key's value. */
  readonly owner?: string;
  /** Ends the wait, which throws the signal's reason. */
  readonly signal?: AbortSignal;
}

const mayBeFree = (event: WatchEvent) =>
  event.kind === 'change' ? event.type === 'none' : event.kind === 'ready';

export class Claim {
  readonly ttlMs: number;
  readonly #context: Context;
  readonly #key: Buffer;
  readonly #value: string;
  #validUntil = 0;

  constructor(
    context: Context,
    readonly name: RedisKey,
    { ttlMs = 10_000, owner }: LockOptions,
  ) {
    if (!(ttlMs >= 1000 && ttlMs <= MAX_TTL_MS)) {
      throw new RangeError('the time to live of a lock must be from one second to 24 days');
    }
    this.ttlMs = Math.ceil(ttlMs);
    this.#context = { ...context, terms: LINEARIZABLE, timeoutMs: TIMEOUT_MS };
    this.#key = concat(prefixOf(context.transport.client), name);
    if (this.#key.length === 0 || this.#key.length > MAX_KEY_BYTES) {
      throw new RangeError(`the key of a lock must have 1 to ${MAX_KEY_BYTES} bytes`);
    }
    this.#value = (owner ? `${owner}:` : '') + randomBytes(16).toString('hex');
  }

  get remainingMs(): number {
    return Math.max(0, this.#validUntil - performance.now());
  }

  /** Returns the fencing token, which is the version of the write that took the lock. */
  async acquire({ waitMs = Infinity, signal }: LockOptions): Promise<bigint> {
    const until = performance.now() + waitMs;
    const follower = new Follower(this.#context, this.name, { exact: true, initial: true, signal });
    for (;;) {
      signal?.throwIfAborted();
      try {
        const token = await this.#set(this.#context, 'NX');
        if (token !== undefined && (this.remainingMs > this.ttlMs / 2 || (await this.renew()))) return token;
        await this.#waitUntilFree(follower, until);
      } catch (error) {
        // A client that took the lock without knowing waits for the expiry like all others.
        if (!isTemporary(error) || performance.now() >= until) throw error;
        await sleep(MAX_DELAY_MS);
      }
    }
  }

  async renew(): Promise<boolean> {
    const timeoutMs = Math.min(TIMEOUT_MS, this.ttlMs / 4);
    // With its own session, a renewal does not wait for the holder's unresolved writes.
    const context = { ...this.#context, session: new Session(), retryForMs: 0, timeoutMs };
    return (await this.#set(context, 'IFEQ', this.#value)) !== undefined;
  }

  /** Returns whether the key still had this claim's value. */
  async release(): Promise<boolean> {
    const { reply } = await call(this.#context, request(['delifeq', this.#key, this.#value], this.#key));
    return Number(reply) === 1;
  }

  async #set(context: Context, ...condition: string[]): Promise<bigint | undefined> {
    const sent = performance.now();
    const set = request(['set', this.#key, this.#value, ...condition, 'PX', this.ttlMs], this.#key);
    const { reply, achieved } = await call(context, set);
    if (reply === null) return undefined;
    const marginMs = Math.min(MAX_CLOCK_OFFSET_MS, this.ttlMs / 4) + this.ttlMs / 100;
    this.#validUntil = sent + this.ttlMs - marginMs;
    return achieved.version;
  }

  async #waitUntilFree(follower: Follower, until: number): Promise<void> {
    for (let left; (left = until - performance.now()) > 0;) {
      if ((await follower.poll(Math.min(left, BLOCK_MS))).some(mayBeFree)) return;
    }
    throw new LockTimeoutError(`cannot take the lock '${String(this.name)}': it did not become free in time`);
  }
}
