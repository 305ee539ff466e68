/** Chooses the node for each attempt, and avoids those that have failed. */

import { ConnectionError, QuartetError } from './errors';
import type { Client } from './ioredis';
import { Node } from './node';
import type { Word } from './request';
import { type Topology, topologyOf } from './topology';

const MAX_TURNS = 32;
const AVOID_MS = 5000;
const REFRESH_MS = 1000;
const FORGET_MS = 600_000;

export class Transport {
  readonly #topology: Topology;
  readonly #nodes = new Map<string, Node>();
  readonly #waiting: (() => void)[] = [];
  /** Spreads processes over the nodes. */
  readonly #offset = Math.random();
  #turns = MAX_TURNS;
  #refreshedAt = -Infinity;
  #isClosed = false;

  constructor(
    readonly client: Client,
    private readonly nodeTimeoutMs: number,
  ) {
    this.#topology = topologyOf(client, nodeTimeoutMs);
  }

  /** Prefers the key's leader. Any node serves any key, so an outdated slot map costs one hop. */
  async choose(key?: Word): Promise<Node> {
    this.#checkOpen();
    const preferred = this.#topology.preferred(key);
    if (preferred !== undefined && this.#works(this.#node(preferred))) return this.#node(preferred);
    const names = await this.#topology.nodes();
    this.#checkOpen();
    this.#forgetAllBut(names);
    const standbys = names.filter((name) => this.#topology.isStandby?.(name));
    const others = names.filter((name) => !standbys.includes(name));
    const nodes = [...this.#rotated(others), ...this.#rotated(standbys)].map((name) => this.#node(name));
    if (nodes.length === 0) throw new ConnectionError('no node of the cluster is reachable');
    return nodes.reduce((best, node) => (node.failedAt < best.failedAt ? node : best));
  }

  /** Directs the next requests to other nodes. */
  avoid(node: Node | undefined): void {
    node?.fail();
    if (this.#isClosed || performance.now() - this.#refreshedAt < REFRESH_MS) return;
    this.#refreshedAt = performance.now();
    this.#topology.refresh();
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
    for (const node of this.#nodes.values()) node.close();
    this.client.disconnect();
  }

  #rotated(names: string[]): string[] {
    const first = Math.floor(this.#offset * names.length);
    return [...names.slice(first), ...names.slice(0, first)];
  }

  #node(name: string): Node {
    let node = this.#nodes.get(name);
    if (!node) this.#nodes.set(name, (node = new Node(this.#topology.optionsOf(name), this.nodeTimeoutMs)));
    return node;
  }

  /** A node that has failed is used again once it has answered a probe, after a pause. */
  #works(node: Node): boolean {
    if (node.answeredAt >= node.failedAt + AVOID_MS) return true;
    if (performance.now() >= node.failedAt + AVOID_MS) void node.isAlive();
    return false;
  }

  #forgetAllBut(names: string[]): void {
    for (const [name, node] of this.#nodes) {
      const hasLeft = !names.includes(name) && Number.isFinite(node.failedAt);
      if (hasLeft && node.failedAt < performance.now() - FORGET_MS && this.#nodes.delete(name)) node.close();
    }
  }

  #checkOpen(): void {
    if (this.#isClosed || this.client.status === 'end') throw new QuartetError('the client is closed');
  }
}
