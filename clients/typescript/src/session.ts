/**
 * Sessions.
 *
 * Invariant: a session never loses a dependency, in whatever order replies arrive, except in a reset.
 */

import { SessionError, tokenWithoutStrandedWrites } from './errors';
import type { Achieved } from './replies';
import { type Counters, countersOf, covers, dependsOnAny, isWellFormed, tentativeWrites } from './tokens';

/** Why the client's own session has given up dependencies. */
export type ResetCause = 'restore' | 'stranded-write';

/** What a program has written and read. Concurrent calls can share one. */
export class Session {
  /** The metadata of the latest reply; `undefined` after pipelines and commands without a key. */
  achieved: Achieved | undefined;
  readonly #issued = new Map<string, Counters>();
  #unverified: string[] = [];
  readonly #droppable: string[];

  /**
   * An invalid token causes a `SessionError`, here or at the first command. With `dropInvalid`,
   * the session continues without it.
   */
  constructor(token?: string, { dropInvalid = false } = {}) {
    if (token && isWellFormed(token)) {
      this.#unverified = token.split('.');
    } else if (token && !dropInvalid) {
      throw new SessionError('cannot resume the session: the token is malformed; use Session.token');
    }
    this.#droppable = dropInvalid ? this.#unverified : [];
  }

  /** The text that continues this session elsewhere; `undefined` for a new session. */
  get token(): string | undefined {
    return [...this.#unverified, ...this.#issued.keys()].join('.') || undefined;
  }

  /** Records the token that a node returned for a request with the tokens `sent`. */
  observe(token: string, sent = ''): void {
    this.drop(sent);
    const counters = countersOf(token);
    let isCovered = false;
    for (const [old, ofOld] of this.#issued) {
      if (covers(counters, ofOld)) this.#issued.delete(old);
      else isCovered ||= covers(ofOld, counters);
    }
    if (!isCovered) this.#issued.set(token, counters);
  }

  /** Drops the initial token, if allowed. Returns whether the rejected request can be repeated. */
  recover(rejected: string, error?: unknown): boolean {
    if (error !== undefined && !(error instanceof SessionError)) return false;
    if (!rejected.split('.').some((token) => this.#droppable.includes(token))) return false;
    this.#unverified = [];
    return (this.token ?? 'new') !== rejected;
  }

  /** Returns whether the session had one of these tokens from a node. */
  protected drop(joined: string): boolean {
    const tokens = joined.split('.');
    this.#unverified = this.#unverified.filter((old) => !tokens.includes(old));
    return tokens.filter((token) => this.#issued.delete(token)).length > 0;
  }
}

/** A session that the program has not asked for. It gives up what the cluster cannot provide. */
export class ImplicitSession extends Session {
  /** Calls that were in flight during a reset still return the writes that it gave up. */
  #givenUp: string[] = [];

  constructor(private readonly onReset?: (cause: ResetCause) => void) {
    super();
  }

  override observe(token: string, sent = ''): void {
    if (dependsOnAny(token, this.#givenUp)) {
      if (dependsOnAny(sent, this.#givenUp)) return;
      // The call has read such a write, so the session depends on it again.
      this.#givenUp = [];
    }
    super.observe(token, sent);
  }

  override recover(rejected: string, error?: unknown): boolean {
    const replacement = tokenWithoutStrandedWrites(error);
    const isForeign = error instanceof SessionError && error.message.includes('another cluster');
    if (rejected === 'new') return false;
    const writes = replacement ? tentativeWrites(rejected) : [];
    if (!isForeign && writes.length === 0) return false;
    const heirs = this.token?.split('.').filter((token) => dependsOnAny(token, writes)) ?? [];
    // A concurrent call may have reset the session already.
    if (this.drop([rejected, ...heirs].join('.'))) {
      this.#givenUp = writes;
      if (replacement) this.observe(replacement);
      this.onReset?.(isForeign ? 'restore' : 'stranded-write');
    }
    return true;
  }
}
