/**
 * The commands of a lock: a key with a unique value and an expiry.
 *
 * The holder counts the time to live from when it sent a write, including any suspend, and
 * subtracts a margin for the differences between the nodes' clocks. Waiters queue at the key's
 * leader, with BSETNX.
 */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RedisKey } from 'ioredis';
import { call } from './call';
import { type Context, MAX_DELAY_MS } from './context';
import { isTemporary, LockTimeoutError, UnknownOutcomeError } from './errors';
import { prefixOf } from './ioredis';
import { concat, request, type Words } from './request';
import { Session } from './session';
import { Stopwatch } from './stopwatch';
import { LINEARIZABLE } from './terms';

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

export class Claim {
  readonly ttlMs: number;
  readonly #context: Context;
  readonly #key: Buffer;
  readonly #prefix: string;
  #value = '';
  #mayQueue = true;
  #queuedAt?: number;
  /** Since the last write that took effect was sent. */
  #sinceWrite?: Stopwatch;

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
    this.#prefix = owner ? `${owner}:` : '';
  }

  get remainingMs(): number {
    const marginMs = Math.min(MAX_CLOCK_OFFSET_MS, this.ttlMs / 4) + this.ttlMs / 100;
    return Math.max(0, this.ttlMs - marginMs - (this.#sinceWrite?.elapsedMs ?? Infinity));
  }

  /** Returns the fencing token, which is the version of the write that took the lock. */
  async acquire({ waitMs = Infinity, signal }: LockOptions): Promise<bigint> {
    const until = performance.now() + waitMs;
    for (let mayHold = false; ;) {
      const leftMs = until - performance.now();
      try {
        signal?.throwIfAborted();
        // A renewal shows whether an attempt has taken the lock, and for how long it is valid.
        const token: bigint | undefined = mayHold
          ? await this.#set(this.#context, 'IFEQ', this.#value)
          : await this.#take(leftMs, signal);
        if (token !== undefined && this.remainingMs > this.ttlMs / 2) return token;
        if (token === undefined && !mayHold && leftMs <= 0) {
          throw new LockTimeoutError(
            `cannot take the lock '${String(this.name)}': it did not become free in time`,
          );
        }
        mayHold = token !== undefined;
        if (mayHold) continue;
      } catch (error) {
        if (signal?.aborted && this.#value) await this.#abandon();
        signal?.throwIfAborted();
        if (!isTemporary(error) || leftMs <= 0) throw error;
        mayHold ||= error instanceof UnknownOutcomeError;
      }
      await sleep(Math.max(0, Math.min(MAX_DELAY_MS, until - performance.now())));
    }
  }

  async renew(): Promise<boolean> {
    const timeoutMs = Math.min(TIMEOUT_MS, this.ttlMs / 4);
    // With its own session, a renewal does not wait for the holder's unresolved writes.
    const context = { ...this.#context, session: new Session(), retryForMs: 0, timeoutMs };
    return (await this.#set(context, 'IFEQ', this.#value)) !== undefined;
  }

  /** Returns whether the key still had this claim's value. */
  async release(context = this.#context): Promise<boolean> {
    const { reply } = await call(context, request(['delifeq', this.#key, this.#value], this.#key));
    return Number(reply) === 1;
  }

  /** Tries once to undo an interrupted write, which may have taken the lock. */
  async #abandon(): Promise<void> {
    await this.release({ ...this.#context, session: new Session(), retryForMs: 0 }).catch(() => false);
  }

  async #take(waitMs: number, signal?: AbortSignal): Promise<bigint | undefined> {
    // An attempt that is applied late must never be renewed, so each has its own value.
    this.#value = this.#prefix + randomBytes(16).toString('hex');
    if (this.#mayQueue && waitMs > 0) {
      const queueMs = Math.ceil(Math.min(waitMs, MAX_TTL_MS));
      const context = { ...this.#context, retryForMs: 0, timeoutMs: queueMs + TIMEOUT_MS, signal };
      // With this, the waiter keeps its position if its node fails.
      this.#queuedAt ??= performance.now();
      const options = [this.ttlMs, queueMs / 1000, 'WAITED', Math.round(performance.now() - this.#queuedAt)];
      try {
        const token = await this.#write(context, ['bsetnx', this.#key, this.#value, ...options]);
        this.#queuedAt = undefined;
        return token;
      } catch (error) {
        if (isTemporary(error) || signal?.aborted) throw error;
        // The cluster or the user lacks the command. Any other cause fails SET too.
        this.#mayQueue = false;
      }
    }
    return this.#set(this.#context, 'NX');
  }

  #set(context: Context, ...condition: string[]): Promise<bigint | undefined> {
    return this.#write(context, ['set', this.#key, this.#value, ...condition, 'PX', this.ttlMs]);
  }

  async #write(context: Context, words: Words): Promise<bigint | undefined> {
    const sinceSent = new Stopwatch();
    const { reply, achieved } = await call(context, request(words, this.#key));
    if (reply === null) return undefined;
    this.#sinceWrite = sinceSent;
    return achieved.version;
  }
}
