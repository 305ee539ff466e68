/** The client. */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Callback, Cluster, Command, Redis, RedisKey } from 'ioredis';
import { Batch, runBatch } from './batch';
import { Claim, type LockOptions } from './claim';
import { PLAIN } from './command-table';
import { type Chain, Commands } from './commands';
import { type Context, DEFAULT_RETRY_MS } from './context';
import { execute, executePlain } from './dispatch';
import type { WatchEvent } from './events';
import { type Client, copyScripts, prefixOf, type ReplyMapping, settle, sourceOf } from './ioredis';
import { HeldLock, type Lock } from './lock';
import { type CommandList, Pipeline, type Results } from './pipeline';
import { checked } from './replies';
import { concat, type Request, request, requestOf } from './request';
import { ImplicitSession, type ResetCause, Session } from './session';
import { type Ladder, type LevelOptions, LINEARIZABLE } from './terms';
import { runTransaction } from './transaction';
import { Transport } from './transport';
import { Follower, type WatchOptions } from './watch';

export interface QuartetOptions {
  /** How long temporary failures are retried. The default is 5 seconds. */
  readonly retryForMs?: number;
  /** A node that does not answer a check in this time counts as failed. The default is 2 seconds. */
  readonly nodeTimeoutMs?: number;
  /** Replaces the process warning that is emitted when the client's own session is reset. */
  readonly onSessionReset?: (cause: ResetCause) => void;
}

function warnOfReset(cause: ResetCause): void {
  const message = `the client's session was reset (${cause}); its reads may miss its earlier writes`;
  process.emitWarning(message, 'QuartetSessionReset');
}

/** The commands of ioredis, at a consistency level and in a session. The default is `linearizable`. */
export class Quartet<Mapping extends ReplyMapping = 'legacy'> extends Commands<Mapping> {
  /** The wrapped client, for subscriptions and events. Its commands are outside the session. */
  readonly client: Redis<Mapping> | Cluster<Mapping>;
  readonly #client: Client;
  #defaults: Context;
  #sessions = new AsyncLocalStorage<Session>();
  #running = new Set<Promise<unknown>>();

  constructor(client: Redis<Mapping> | Cluster<Mapping>, options: QuartetOptions = {}) {
    super(client);
    const { retryForMs = DEFAULT_RETRY_MS, nodeTimeoutMs = 2000, onSessionReset = warnOfReset } = options;
    if (!(nodeTimeoutMs > 0)) throw new RangeError('nodeTimeoutMs must be a positive number');
    this.client = client;
    this.#client = client;
    this.#defaults = {
      transport: new Transport(client, nodeTimeoutMs),
      session: new ImplicitSession(onSessionReset),
      terms: LINEARIZABLE,
      retryForMs,
    };
  }

  /** Returns a view at a level or ladder, with the same connections and sessions. */
  at(level: Ladder, options: LevelOptions = {}): Quartet<Mapping> {
    const view = new Quartet<Mapping>(this.client);
    view.#defaults = { ...this.#defaults, terms: { ...options, level } };
    view.#sessions = this.#sessions;
    view.#running = this.#running;
    return view;
  }

  /** Runs `work`, and everything that it starts, in a resumed session, or in a new one. */
  session<T>(token: string | Session | undefined, work: (session: Session) => T): T {
    const session = token instanceof Session ? token : new Session(token);
    return this.#sessions.run(session, work, session);
  }

  /** The session of the enclosing `session()` call, or else the client's own. */
  get currentSession(): Session {
    return this.#sessions.getStore() ?? this.#defaults.session;
  }

  /** As in ioredis, with keys in any slots. */
  pipeline(commands?: CommandList): Chain<Mapping> {
    return this.#chain((requests) => runBatch(this.#context(), requests), false, commands);
  }

  /** As in ioredis, with keys in any slots. At `causal` and `eventual`, it must have one key. */
  multi(commands?: CommandList): Chain<Mapping> {
    return this.#chain((requests) => runTransaction(this.#context(), requests), true, commands);
  }

  /**
   * Sends WATCH for `keys`, lets `prepare` read them and queue commands, and sends EXEC.
   * Returns `null` if one of the keys has changed meanwhile.
   */
  async transaction(keys: RedisKey[], prepare: (multi: Chain<Mapping>) => unknown): Promise<Results> {
    const batch = new Batch(this.#context());
    try {
      const watch = request(['watch', ...keys.map((key) => concat(prefixOf(this.#client), key))]);
      (await batch.run([watch])).forEach(checked);
      const multi = this.#chain((requests) => batch.run(requests), true);
      await prepare(multi);
      return await multi.exec();
    } finally {
      batch.close();
    }
  }

  /** As in ioredis. Views that are created afterwards have the command too. */
  defineCommand(...definition: Parameters<Redis['defineCommand']>): void {
    this.#client.defineCommand(...definition);
    copyScripts(this.#client, this);
  }

  /** Yields every committed change under a prefix. The watch starts at its first event. */
  async *watch(prefix: RedisKey, options: WatchOptions = {}): AsyncGenerator<WatchEvent, never> {
    const follower = new Follower(this.#context(), prefix, options);
    for (;;) yield* await follower.poll();
  }

  /** Holds a lock while `work` runs. Throws `LockLostError` afterwards if it was lost meanwhile. */
  async lock<T>(key: RedisKey, work: (lock: Lock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    if (typeof work !== 'function') throw new TypeError('expected a function; use lock(key, work, options)');
    const claim = new Claim(this.#context(), key, options);
    const lock = new HeldLock(claim, await claim.acquire(options));
    const result = await Promise.resolve(lock)
      .then(work)
      .finally(() => lock.release());
    lock.signal.throwIfAborted();
    return result;
  }

  /** Closes this client, its views and the wrapped client, without waiting for replies. */
  disconnect(): void {
    this.#defaults.transport.close();
  }

  /** Waits for the commands and pipelines in flight, and then disconnects. */
  async quit(callback?: Callback<'OK'>): Promise<'OK'> {
    await Promise.allSettled(this.#running);
    this.disconnect();
    callback?.(null, 'OK');
    return 'OK';
  }

  /** Every command method calls this. */
  sendCommand(command: Command): unknown {
    this.#track(this.#execute(command)).catch((error: Error) => command.reject(error));
    return command.promise;
  }

  async #execute(command: Command): Promise<void> {
    if (PLAIN.has(command.name.toLowerCase())) {
      const words = [command.name, ...(command.args as RedisKey[])] as const;
      return settle(this.#client, command, await executePlain(this.#context(), words));
    }
    const sent = requestOf(command, prefixOf(this.#client));
    settle(this.#client, command, await execute(this.#context(), sent, sourceOf(this.#client, command)));
  }

  #chain(run: (requests: Request[]) => Promise<unknown[]>, isAtomic: boolean, commands?: CommandList) {
    const tracked = (requests: Request[]) => this.#track(run(requests));
    return new Pipeline(this.#client, tracked, isAtomic, commands) as unknown as Chain<Mapping>;
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const forget = () => this.#running.delete(work);
    this.#running.add(work);
    work.then(forget, forget);
    return work;
  }

  #context(): Context {
    return { ...this.#defaults, session: this.currentSession };
  }
}
