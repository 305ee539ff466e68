/** The parts of ioredis that this package uses beyond its documented interface. */

import { type Cluster, Command, Redis, type RedisKey, type RedisOptions } from 'ioredis';
import { typed } from './errors';
import type { Words } from './request';

export type ReplyMapping = 'legacy' | 'resp3';
export type Client = Redis | Cluster;

interface Scripts {
  scriptsSet: Record<string, { sha: string; lua: string }>;
}

const Base = Object.getPrototypeOf(Redis) as new () => { options: object };

/** Has a method for each command and script of a client. They all call `sendCommand`. */
export abstract class Commander extends Base {
  constructor(client: Client) {
    super();
    this.options = {
      keyPrefix: prefixOf(client),
      showFriendlyErrorStack: client.options.showFriendlyErrorStack,
    };
    copyScripts(client, this);
  }

  abstract sendCommand(command: Command): unknown;
}

/** Copies the methods that `defineCommand` has added to a client. */
export function copyScripts(client: Client, target: object): void {
  for (const name of Object.keys((client as unknown as Scripts).scriptsSet)) {
    for (const method of [name, `${name}Buffer`]) Reflect.set(target, method, Reflect.get(client, method));
  }
}

/** The source of the script that a command calls, if it came from `defineCommand`. */
export function sourceOf(client: Client, { name, args }: Command): string | undefined {
  if (name !== 'evalsha') return undefined;
  return Object.values((client as unknown as Scripts).scriptsSet).find(({ sha }) => sha === args[0])?.lua;
}

export function isCluster(client: Client): client is Cluster {
  return client.isCluster;
}

export function optionsOf(client: Client): RedisOptions {
  return isCluster(client) ? (client.options.redisOptions ?? {}) : client.options;
}

export function prefixOf(client: Client): RedisKey {
  return client.options.keyPrefix ?? '';
}

export function databaseOf(node: Redis): number {
  return node.condition?.select ?? node.options.db ?? 0;
}

/** Completes a command with a raw reply, which ioredis converts to its usual result. */
export function settle(client: Client, command: Command, reply: unknown): void {
  const { protocol = 3, replyMapping = 'legacy' } = optionsOf(client);
  command.setReplyContext({ protocol, replyMapping });
  if (reply instanceof Error) command.reject(typed(reply));
  else command.resolve(reply);
}

/** A command whose reply is not converted. */
export class RawCommand extends Command {
  constructor([name, ...args]: Words) {
    super(name, args);
  }

  /** Sends the command, and returns its reply or its typed error. */
  sendTo(client: Client): Promise<unknown> {
    return (client.sendCommand(this) as Promise<unknown>).catch(typed);
  }

  override getKeys(): RedisKey[] {
    return this.name === 'with' ? [this.args[0] as RedisKey] : [];
  }

  override transformReply(reply: Buffer | Buffer[]): Buffer | Buffer[] {
    return reply;
  }
}
