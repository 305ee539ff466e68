/** The connections to one node, and the check that it still responds. */

import type { RedisOptions } from 'ioredis';
import { ConnectionError, matches } from './errors';
import { RawCommand } from './ioredis';
import { type Limits, Link, type Peer } from './link';

const MAX_IDLE = 32;
/** An answer to a probe counts for this long. */
const RECENT_MS = 500;

export class Node implements Peer {
  failedAt = -Infinity;
  answeredAt = -Infinity;
  readonly #links = new Set<Link>();
  readonly #idle = new Set<Link>();
  #shared: Promise<Link> | undefined;
  #probe: Promise<boolean> | undefined;

  constructor(
    readonly options: RedisOptions,
    readonly timeoutMs: number,
  ) {}

  /** The connection that concurrent calls share. They must neither block nor change its state. */
  shared(): Promise<Link> {
    const opening: Promise<Link> = (this.#shared ??= this.#open({}, () => {
      if (this.#shared === opening) this.#shared = undefined;
    }));
    return opening;
  }

  /** Takes a connection for one caller. Return it with `release`. */
  async take(limits: Limits): Promise<Link> {
    for (const link of this.#idle) {
      this.#idle.delete(link);
      if (link.isOpen) return link;
    }
    return this.#open(limits);
  }

  release(link: Link): void {
    if (link.isOpen && this.#idle.size < MAX_IDLE) this.#idle.add(link);
    else link.close();
  }

  /** Records a failure. The idle connections may be broken, or have sessions that caused it. */
  fail(): void {
    this.failedAt = performance.now();
    for (const link of this.#idle) link.close();
  }

  async isAlive(): Promise<boolean> {
    if (performance.now() - this.answeredAt < RECENT_MS) return true;
    return (this.#probe ??= this.#ping().finally(() => (this.#probe = undefined)));
  }

  close(): void {
    for (const link of this.#links) link.close();
  }

  async #ping(): Promise<boolean> {
    let reply: unknown;
    try {
      const link = await this.take({});
      [reply] = await link.ask([new RawCommand(['ping'])]);
      this.release(link);
    } catch (error) {
      reply = error;
    }
    // A node that rejects a login, or has too many clients, still serves its connections.
    const isAlive = !(reply instanceof ConnectionError) || matches(reply, /max number of clients/);
    if (isAlive) this.answeredAt = performance.now();
    else this.fail();
    return isAlive;
  }

  async #open(limits: Limits, onEnd?: () => void): Promise<Link> {
    const forget = () => {
      this.#links.delete(link);
      this.#idle.delete(link);
      onEnd?.();
    };
    const link = new Link(this, forget);
    this.#links.add(link);
    await link.connect(limits).catch((error: unknown) => {
      forget();
      throw error;
    });
    return link;
  }
}
