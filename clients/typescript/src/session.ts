/** Sessions. Invariant: a session never loses a dependency, in whatever order replies arrive. */

import { SessionError } from './errors';
import type { Achieved } from './replies';
import { covers, isWellFormed } from './tokens';

/** What a program has written and read. Concurrent calls can share one. */
export class Session {
  /** The metadata of the latest reply; `undefined` after pipelines and commands without a key. */
  achieved: Achieved | undefined;
  #issued: string[] = [];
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
    return [...this.#unverified, ...this.#issued].join('.') || undefined;
  }

  /** Records the token that a node returned for a request with the tokens `sent`. */
  observe(token: string, sent = ''): void {
    const replaced = sent.split('.');
    this.#unverified = this.#unverified.filter((old) => !replaced.includes(old));
    const kept = this.#issued.filter((old) => !replaced.includes(old) && !covers(token, old));
    this.#issued = kept.some((old) => covers(old, token)) ? kept : [...kept, token];
  }

  /** Drops the initial token, if allowed. Returns whether the rejected request can be repeated. */
  recover(rejected: string): boolean {
    if (!rejected.split('.').some((token) => this.#droppable.includes(token))) return false;
    this.#unverified = [];
    return (this.token ?? 'new') !== rejected;
  }
}
