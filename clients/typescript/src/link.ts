/**
 * A connection with the settings of a wrapped one. It never reconnects or resends.
 *
 * A reply may take long for a good reason, and a frozen node closes no connection. So after a
 * silence, a link asks whether its node is alive, and closes if it is not.
 */

import { Redis, type RedisOptions } from 'ioredis';
import { typed } from './errors';
import type { RawCommand } from './ioredis';

/** Silence is counted in ticks, so that a busy event loop reads its sockets before it gives up. */
const TICK_MS = 250;
const PROBE_AFTER_MS = 1250;

export interface Limits {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** What a link needs to know about its node. */
export interface Peer {
  readonly options: RedisOptions;
  /** How long the node may take for a handshake or a probe. */
  readonly timeoutMs: number;
  isAlive(): Promise<boolean>;
}

export class Link {
  readonly #redis: Redis;
  #error: Error | undefined;
  #isClosed = false;
  #open = 0;
  #ticker: NodeJS.Timeout | undefined;
  #silentMs = 0;
  #bytesRead = 0;
  #isProbing = false;
  /** Whether a silence of `peer.timeoutMs` closes it without a probe. */
  #isUrgent = false;

  constructor(
    private readonly peer: Peer,
    onEnd: () => void = () => undefined,
  ) {
    this.#redis = new Redis({
      ...peer.options,
      lazyConnect: true,
      retryStrategy: null,
      reconnectOnError: null,
      enableReadyCheck: false,
      disconnectTimeout: 0,
      commandTimeout: undefined,
      socketTimeout: undefined,
      blockingTimeout: undefined,
    });
    this.#redis.on('error', (error: Error) => (this.#error = error)).once('end', onEnd);
  }

  get isOpen(): boolean {
    return !this.#isClosed && this.#redis.status === 'ready';
  }

  async connect({ timeoutMs, signal }: Limits = {}): Promise<void> {
    try {
      await this.#urgently(() => this.#within({ timeoutMs, signal }, () => this.#redis.connect()));
    } catch (error) {
      this.close();
      throw typed(this.#error ?? (error as Error));
    }
  }

  /** Returns a reply or an error for each command. Exchanges may overlap. */
  exchange(commands: RawCommand[], limits: Limits): Promise<unknown[]> {
    return this.#within(limits, () => {
      const { stream } = this.#redis;
      if (!stream.writableCorked) {
        stream.cork();
        process.nextTick(() => stream.uncork());
      }
      return Promise.all(commands.map((command) => command.sendTo(this.#redis)));
    });
  }

  /** The same for commands that a live node answers at once. */
  ask(commands: RawCommand[]): Promise<unknown[]> {
    return this.#urgently(() => this.exchange(commands, {}));
  }

  readonly close = (): void => {
    this.#isClosed = true;
    this.#redis.disconnect();
  };

  async #urgently<T>(work: () => Promise<T>): Promise<T> {
    this.#isUrgent = true;
    return work().finally(() => (this.#isUrgent = false));
  }

  async #within<T>({ timeoutMs, signal }: Limits, work: () => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    const timer = timeoutMs ? setTimeout(this.close, timeoutMs) : undefined;
    signal?.addEventListener('abort', this.close);
    if (this.#open++ === 0) {
      this.#silentMs = 0;
      this.#ticker = setInterval(() => this.#tick(), TICK_MS);
    }
    try {
      return await work();
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', this.close);
      if (--this.#open === 0) clearInterval(this.#ticker);
      // Only the ticker keeps the process running, so an idle connection does not.
      (this.#redis.stream as Redis['stream'] | undefined)?.unref();
    }
  }

  /** Whether bytes have arrived since the last call. */
  #hasHeard(): boolean {
    const before = this.#bytesRead;
    this.#bytesRead = (this.#redis.stream as Redis['stream'] | undefined)?.bytesRead ?? 0;
    return this.#bytesRead !== before;
  }

  #tick(): void {
    this.#silentMs = this.#hasHeard() ? 0 : this.#silentMs + TICK_MS;
    if (this.#isUrgent) {
      if (this.#silentMs >= this.peer.timeoutMs) this.close();
    } else if (this.#silentMs >= PROBE_AFTER_MS && !this.#isProbing) {
      this.#isProbing = true;
      void this.peer.isAlive().then((isAlive) => {
        if (!isAlive && this.#silentMs >= PROBE_AFTER_MS && !this.#hasHeard()) this.close();
        [this.#isProbing, this.#silentMs] = [false, 0];
      });
    }
  }
}
