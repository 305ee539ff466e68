/** The nodes that a wrapped client knows, and a pool of private connections to them. */

import type { Redis } from 'ioredis';
import { ConnectionError, QuartetError } from './errors';
import { type Client, databaseOf, isCluster, RawCommand } from './ioredis';
import { type Limits, Link } from './link';
import { checked } from './replies';

const POOL_SIZE = 32;
const DISCOVERY_TIMEOUT_MS = 5000;

const addressOf = (node: Redis) => `${node.options.host}:${node.options.port}/${databaseOf(node)}`;

export class Transport {
  readonly #links = new Set<Link>();
  readonly #idle = new Set<Link>();
  readonly #failedAt = new Map<string, number>();
  readonly #waiting: (() => void)[] = [];
  #turns = POOL_SIZE;
  #isClosed = false;

  constructor(readonly client: Client) {}

  /** The shared connection for an attempt. Any node serves any key, so retries rotate over them. */
  shared(attempt: number): Client {
    this.#checkOpen();
    if (attempt === 0 || !isCluster(this.client)) return this.client;
    this.client.refreshSlotsCache();
    const nodes = this.client.nodes();
    return nodes[attempt % nodes.length] ?? this.client;
  }

  /** Takes a private connection to the node whose last failure is the oldest. */
  async take(limits: Limits): Promise<Link> {
    const failedAt = (node: Redis) => this.#failedAt.get(addressOf(node)) ?? 0;
    const [node] = (await this.#nodes()).sort((a, b) => failedAt(a) - failedAt(b));
    this.#checkOpen();
    if (!node) throw new ConnectionError('no node of the cluster is reachable');
    const address = addressOf(node);
    const idle = [...this.#idle].find((link) => link.address === address && link.isOpen);
    if (!idle) return this.#connect(node, limits);
    this.#idle.delete(idle);
    return idle;
  }

  release(link: Link): void {
    if (link.isOpen && this.#idle.size < POOL_SIZE) this.#idle.add(link);
    else link.close();
  }

  /** Closes a connection, and directs the next requests to other nodes. */
  avoid(link: Link): void {
    this.#failedAt.set(link.address, performance.now());
    for (const other of [link, ...this.#idle]) if (other.address === link.address) other.close();
  }

  /** Limits concurrent work, so that a burst does not open a connection for each call. */
  async inTurn<T>(work: () => Promise<T>): Promise<T> {
    if (--this.#turns < 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      this.#turns++;
      this.#waiting.shift()?.();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const link of this.#links) link.close();
    this.client.disconnect();
  }

  async #connect(node: Redis, limits: Limits): Promise<Link> {
    const link = new Link(addressOf(node), node, () => {
      this.#links.delete(link);
      this.#idle.delete(link);
    });
    this.#links.add(link);
    try {
      await link.connect(limits);
      return link;
    } catch (error) {
      this.avoid(link);
      throw error;
    }
  }

  async #nodes(): Promise<Redis[]> {
    this.#checkOpen();
    if (!isCluster(this.client)) return [this.client];
    if (this.client.status !== 'ready') {
      const ping = new RawCommand(['ping']);
      ping.setTimeout(DISCOVERY_TIMEOUT_MS);
      checked(await ping.sendTo(this.client));
    }
    return this.client.nodes();
  }

  #checkOpen(): void {
    if (this.#isClosed || this.client.status === 'end') throw new QuartetError('the client is closed');
  }
}
