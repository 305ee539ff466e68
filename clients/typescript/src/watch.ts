/**
 * Follows a change stream. The state advances only after a reply, so any step can be repeated.
 *
 * A listing takes the present position, describes the keys, takes the present again, and replays
 * the changes between the two. At the second position, the reader's copy equals the store. It also
 * replays between the steps of a listing, so that a long one does not outlast the history.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { RedisKey } from 'ioredis';
import { call } from './call';
import { type Context, MAX_DELAY_MS } from './context';
import { execute } from './dispatch';
import { isTemporary, TooOldError } from './errors';
import { type Change, parseChange, type WatchEvent } from './events';
import { prefixOf } from './ioredis';
import { later, positionAfter } from './positions';
import { fields, withToJSON } from './replies';
import { concat, request, type Word, type Words } from './request';
import { ImplicitSession, type Session } from './session';
import { LINEARIZABLE } from './terms';

const BLOCK_MS = 1000;
/** A large commit can take this long. Probes detect a silent node much earlier. */
const TIMEOUT_MS = 120_000;
const PAGE = 128;
const REPLAY_PAGE = 512;
const SCAN_COUNT = 2000;
/**
 * The steps of a listing between two replays double up to this number, while a replay covers less than
 * this time and these bytes. The nodes keep more than twice as much of any changes.
 */
const MAX_STEPS = 16;
const REPLAY_MS = 3000;
const REPLAY_BYTES = 1 << 20;

export interface WatchOptions {
  /** Watches one key instead of a prefix. */
  readonly exact?: boolean;
  /** Lists the keys whenever there is no usable position, instead of throwing `TooOldError`. */
  readonly initial?: boolean;
  /** Resumes after the event with this ID. */
  readonly after?: string;
  /** Ends the watch, which throws the signal's reason. */
  readonly signal?: AbortSignal;
}

type Step = () => Promise<WatchEvent[]>;
type Entry = [id: Buffer, fields: unknown];

export class Follower {
  readonly #context: Context;
  readonly #reader: Session;
  readonly #prefixBytes: number;
  readonly #target: Buffer;
  readonly #stream: Buffer;
  #position: string;
  #step: Step;
  #steps = 0;
  #interval = 0;

  constructor(
    context: Context,
    target: RedisKey,
    private readonly options: WatchOptions,
  ) {
    if (options.after && !/^\d+-\d+$/.test(options.after)) {
      throw new RangeError('`after` must be the ID of an event; omit it to start at the present');
    }
    const prefix = prefixOf(context.transport.client);
    const limits = { retryForMs: 0, timeoutMs: TIMEOUT_MS, signal: options.signal };
    // With its own session, the watch does not wait for the reader's unresolved writes.
    const session = new ImplicitSession();
    this.#context = { ...context, ...limits, session, terms: LINEARIZABLE, isWatch: true };
    this.#reader = context.session;
    this.#prefixBytes = Buffer.byteLength(prefix);
    this.#target = concat(prefix, target);
    this.#stream = concat(options.exact ? '__change__:' : '__changes__:', this.#target);
    this.#position = options.after ?? '';
    this.#step = options.after ? this.#resume : this.#start;
  }

  /** Sends one command and returns its events. */
  async poll(): Promise<WatchEvent[]> {
    try {
      const events = await this.#step();
      const { token } = this.#context.session;
      // Progress alone must not move the reader's session ahead of its replicas.
      if (token && events.some(({ kind }) => kind === 'change')) this.#reader.observe(token);
      return events;
    } catch (error) {
      this.options.signal?.throwIfAborted();
      if (error instanceof TooOldError && this.options.initial) {
        this.#step = this.#start;
        return [{ kind: 'reset' }];
      }
      if (!isTemporary(error)) throw error;
      await sleep(MAX_DELAY_MS);
      return [{ kind: 'behind', error }];
    }
  }

  async #start(): Promise<WatchEvent[]> {
    const { initial, exact } = this.options;
    this.#position = await this.#present();
    [this.#steps, this.#interval] = [0, 2];
    const list = () => (exact ? this.#describe([this.#target], '0') : this.#scan('0'));
    this.#step = initial ? list : this.#follow;
    return [{ kind: 'ready', id: initial ? undefined : this.#position }];
  }

  async #scan(cursor: string): Promise<WatchEvent[]> {
    const pattern = Buffer.from(
      `${this.#target.toString('latin1').replace(/[*?[\]\\]/g, '\\$&')}*`,
      'latin1',
    );
    const scan: Words = ['scan', cursor, 'MATCH', pattern, 'COUNT', SCAN_COUNT];
    const [next, keys] = (await this.#send(scan)) as [Buffer, Buffer[]];
    this.#continueListing(keys, String(next));
    return [];
  }

  async #describe(keys: Buffer[], cursor: string): Promise<WatchEvent[]> {
    const items = (await this.#send(['describe', ...keys.slice(0, PAGE)], keys[0])) as unknown[];
    this.#continueListing(keys.slice(PAGE), cursor);
    return items.flatMap((item, at) =>
      item ? [parseChange({ ...fields(item), key: keys[at], event: 'listed' }, this.#prefixBytes)] : [],
    );
  }

  #continueListing(keys: Buffer[], cursor: string): void {
    let rest: Step | undefined;
    if (keys.length > 0) rest = () => this.#describe(keys, cursor);
    else if (cursor !== '0') rest = () => this.#scan(cursor);
    this.#steps += 1;
    this.#step = rest && this.#steps < this.#interval ? rest : () => this.#beginReplay(rest);
  }

  async #beginReplay(rest?: Step): Promise<WatchEvent[]> {
    const end = await this.#present();
    const isRecent = parseInt(end) < parseInt(this.#position) + REPLAY_MS;
    [this.#steps, this.#interval] = [0, isRecent ? Math.min(2 * this.#interval, MAX_STEPS) : 1];
    this.#step = () => this.#replay(end, rest);
    return [];
  }

  /** `rest` continues the listing afterwards. */
  async #replay(end: string, rest?: Step): Promise<WatchEvent[]> {
    const page = await this.#send(['xrange', this.#stream, `(${this.#position}`, end, 'COUNT', REPLAY_PAGE]);
    const changes = this.#take(page as Entry[]).map((change) => withToJSON({ ...change, id: undefined }));
    if (changes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0) >= REPLAY_BYTES) this.#interval = 1;
    if (changes.length >= REPLAY_PAGE) return changes;
    this.#position = later(this.#position, end);
    this.#step = rest ?? this.#follow;
    return rest ? changes : [...changes, { kind: 'synced', id: this.#position }];
  }

  async #resume(): Promise<WatchEvent[]> {
    const events: WatchEvent[] = [{ kind: 'ready', id: this.#position }, ...(await this.#read())];
    this.#step = this.#follow;
    return events;
  }

  async #follow(): Promise<WatchEvent[]> {
    const changes = await this.#read('BLOCK', BLOCK_MS);
    return changes.length > 0 ? changes : [{ kind: 'progress', id: this.#position }];
  }

  async #read(...options: Word[]): Promise<Change[]> {
    const read = request(['xread', ...options, 'STREAMS', this.#stream, this.#position], this.#stream);
    const { reply, achieved } = await call(this.#context, read);
    const changes = this.#take(entriesOf(reply));
    this.#position = later(this.#position, positionAfter(achieved.asOf));
    return changes;
  }

  #take(entries: Entry[]): Change[] {
    const changes = entries.map(([id, entry]) => parseChange(fields(entry), this.#prefixBytes, String(id)));
    this.#position = changes.at(-1)?.id ?? this.#position;
    return changes;
  }

  async #present(): Promise<string> {
    return String(fields(await this.#send(['xinfo', 'stream', this.#stream]))['last-generated-id']);
  }

  #send(words: Words, key = this.#stream): Promise<unknown> {
    return execute(this.#context, request(words, key));
  }
}

/** XREAD of one stream returns nil, `[[name, entries]]`, `[name, entries]` or `{name: entries}`. */
function entriesOf(reply: unknown): Entry[] {
  if (!reply) return [];
  const stream: unknown = Array.isArray(reply) && reply.length === 1 ? reply[0] : reply;
  return Object.values(stream as object).at(-1) as Entry[];
}
