/** The nodes that a wrapped client may use: its one address, a cluster's nodes, or those of Sentinel. */

import type { Cluster, Redis, RedisOptions } from 'ioredis';
import { ConnectionError } from './errors';
import { type Client, databaseOf, isCluster, RawCommand } from './ioredis';
import { Link } from './link';
import { checked, fields } from './replies';
import type { Word } from './request';

const DISCOVERY_TIMEOUT_MS = 5000;
const SENTINEL_PORT = 26379;

interface Address {
  readonly host?: string;
  readonly port?: number;
}

export interface Topology {
  /** The names of the nodes. */
  nodes(): Promise<string[]>;
  /** The node that should get a request, if it works. */
  preferred(key: Word | undefined): string | undefined;
  /** Whether the slot map lists the node as a replica. It may be in a distant region. */
  isStandby?(node: string): boolean;
  optionsOf(node: string): RedisOptions;
  /** Reloads the list of nodes in the background. */
  refresh(): void;
}

export function topologyOf(client: Client, timeoutMs: number): Topology {
  if (isCluster(client)) return new ClusterNodes(client);
  if (client.options.sentinels?.length) return new SentinelNodes(client, timeoutMs);
  const name = () => `${client.options.host}:${client.options.port}/${databaseOf(client)}`;
  return {
    nodes: () => Promise.resolve([name()]),
    preferred: name,
    optionsOf: () => ({ ...client.options, db: databaseOf(client) }),
    refresh: () => undefined,
  };
}

class ClusterNodes implements Topology {
  /** ioredis forgets its nodes while it reconnects. */
  #known = new Map<string, RedisOptions>();

  constructor(private readonly client: Cluster) {}

  async nodes(): Promise<string[]> {
    if (this.#update().size === 0 || this.client.slots.length === 0) {
      const ping = new RawCommand(['ping']);
      ping.setTimeout(DISCOVERY_TIMEOUT_MS);
      const reply = ping.sendTo(this.client);
      // The reply may be stuck at a frozen node, although the client has found the others.
      const isFound = () => this.client.slots.length > 0;
      const { promise: found, resolve } = Promise.withResolvers();
      const poll = setInterval(() => isFound() && resolve(true), 50);
      const outcome = await Promise.race([reply, found]).finally(() => clearInterval(poll));
      if (this.#update().size === 0) checked(outcome);
    }
    return [...this.#known.keys()];
  }

  preferred(key: Word | undefined): string | undefined {
    const slot = key === undefined ? null : new RawCommand(['with', key]).getSlot();
    const name = slot === null ? undefined : this.client.slots[slot]?.[0];
    return name !== undefined && (this.#known.has(name) || this.#update().has(name)) ? name : undefined;
  }

  isStandby(node: string): boolean {
    return this.#known.get(node)?.readOnly === true;
  }

  optionsOf(node: string): RedisOptions {
    return this.#known.get(node) ?? {};
  }

  refresh(): void {
    this.client.refreshSlotsCache();
  }

  #update(): Map<string, RedisOptions> {
    const nodes = this.client
      .nodes()
      .map(({ options }) => [`${options.host}:${options.port}`, options] as const);
    if (nodes.length > 0) this.#known = new Map(nodes);
    return this.#known;
  }
}

/** Any node serves any key, so the nodes that Sentinel calls replicas stand in for the master. */
class SentinelNodes implements Topology {
  #sentinels: Address[];
  #known = new Map<string, Address>();
  #discovery: Promise<void> | undefined;

  constructor(
    private readonly client: Redis,
    private readonly timeoutMs: number,
  ) {
    this.#sentinels = [...(client.options.sentinels ?? [])];
  }

  async nodes(): Promise<string[]> {
    if (this.#known.size === 0) await this.#discover();
    return [...this.#known.keys()];
  }

  preferred(): string | undefined {
    const [master] = this.#known.keys();
    return this.client.options.role === 'master' ? master : undefined;
  }

  optionsOf(node: string): RedisOptions {
    const { options } = this.client;
    const tls = options.enableTLSForSentinelMode ? options.tls : undefined;
    return { ...options, ...this.#known.get(node), tls, sentinels: undefined, db: databaseOf(this.client) };
  }

  refresh(): void {
    this.#discover().catch(() => undefined);
  }

  #discover(): Promise<void> {
    return (this.#discovery ??= this.#askInTurn().finally(() => (this.#discovery = undefined)));
  }

  async #askInTurn(): Promise<void> {
    let failure: unknown;
    for (const sentinel of this.#sentinels) {
      try {
        const addresses = await this.#ask(sentinel);
        this.#known = new Map(addresses.map((address) => [`${address.host}:${address.port}`, address]));
        return;
      } catch (error) {
        failure = error;
        this.#sentinels = [...this.#sentinels.filter((other) => other !== sentinel), sentinel];
      }
    }
    throw failure;
  }

  /** Returns the master, then the other nodes. */
  async #ask({ host, port = SENTINEL_PORT }: Address): Promise<Address[]> {
    const {
      name = '',
      sentinelUsername,
      sentinelPassword,
      sentinelTLS,
      family,
      protocol,
    } = this.client.options;
    const options = { host, port, family, protocol, username: sentinelUsername, password: sentinelPassword };
    const isAlive = () => Promise.resolve(false);
    const link = new Link({ options: { ...options, tls: sentinelTLS }, timeoutMs: this.timeoutMs, isAlive });
    await link.connect();
    const questions = ['get-master-addr-by-name', 'replicas'].map(
      (what) => new RawCommand(['sentinel', what, name]),
    );
    const [master, replicas] = await link.ask(questions).finally(link.close);
    if (!checked(master)) throw new ConnectionError(`no sentinel names a master for '${name}'`);
    const others = Array.isArray(replicas) ? replicas.map(fields).map((each) => [each.ip, each.port]) : [];
    return [master as unknown[], ...others].map(([ip, number]) =>
      this.#mapped(String(ip), Number(String(number))),
    );
  }

  #mapped(host: string, port: number): Address {
    const { natMap } = this.client.options;
    const name = `${host}:${port}`;
    return (typeof natMap === 'function' ? natMap(name) : natMap?.[name]) ?? { host, port };
  }
}
