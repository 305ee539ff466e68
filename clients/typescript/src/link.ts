/** A private connection with the settings of a wrapped one. It never reconnects or resends. */

import type { Redis } from 'ioredis';
import { typed } from './errors';
import { databaseOf, type RawCommand } from './ioredis';

export interface Limits {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

export class Link {
  readonly #redis: Redis;
  #error: Error | undefined;
  #isClosed = false;

  constructor(
    readonly address: string,
    model: Redis,
    onEnd: () => void,
  ) {
    this.#redis = model.duplicate({
      db: databaseOf(model),
      lazyConnect: true,
      retryStrategy: null,
      sentinelRetryStrategy: () => null,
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

  async connect({ timeoutMs = this.#redis.options.connectTimeout, signal }: Limits): Promise<void> {
    try {
      await this.#within({ timeoutMs, signal }, () => this.#redis.connect());
    } catch (error) {
      this.close();
      throw typed(this.#error ?? (error as Error));
    }
  }

  /** Returns a reply or an error for each command. */
  exchange(commands: RawCommand[], limits: Limits): Promise<unknown[]> {
    return this.#within(limits, () => {
      const { stream } = this.#redis;
      stream.ref().cork();
      const replies = commands.map((command) => command.sendTo(this.#redis));
      stream.uncork();
      // An idle connection must not keep the process running.
      return Promise.all(replies).finally(() => stream.unref());
    });
  }

  readonly close = (): void => {
    this.#isClosed = true;
    this.#redis.disconnect();
  };

  async #within<T>({ timeoutMs, signal }: Limits, work: () => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    const timer = timeoutMs ? setTimeout(this.close, timeoutMs) : undefined;
    signal?.addEventListener('abort', this.close);
    try {
      return await work();
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener('abort', this.close);
    }
  }
}
