/** A command as it is sent: its words, its key and its class. */

import type { Command, RedisKey } from 'ioredis';
import { BLOCKING, KEY_POSITIONS, OTHER_READS, READS, REJECTED, WRITES } from './command-table';
import { QuartetError } from './errors';
import { checkedSize } from './sizes';

export type Word = string | Buffer | number;
export type Words = readonly [name: string, ...args: Word[]];

export interface Request {
  readonly words: Words;
  /** The key for WITH; `undefined` if WITH does not accept the command. */
  readonly key: Word | undefined;
  readonly mayWrite: boolean;
  readonly blocks: boolean;
}

export function request(words: Words, key?: Word): Request {
  const name = words[0].toLowerCase();
  const isBlock = (word: Word) => String(word).toLowerCase() === 'block';
  return {
    words,
    key: READS.has(name) || WRITES.has(name) ? key : undefined,
    mayWrite: !READS.has(name) && !OTHER_READS.has(name),
    blocks: BLOCKING.has(name) || (name.startsWith('xread') && words.some(isBlock)),
  };
}

/** Converts a command of ioredis, which has already prefixed the keys that it knows. */
export function requestOf(command: Command, prefix: RedisKey): Request {
  const name = command.name.toLowerCase();
  if (REJECTED.has(name) || name.includes('@')) {
    throw new QuartetError(`cannot send '${name}'; use at(), session(), multi(), transaction() or db.client`);
  }
  const args = command.args as RedisKey[];
  checkedSize([name, ...args]);
  const [key] = command.getKeys();
  if (key !== undefined) return request([name, ...args], key);
  const isKey = (_: unknown, at: number) => KEY_POSITIONS.get(name)?.(at, args.length) ?? false;
  const prefixed = args.map((word, at) => (isKey(word, at) ? concat(prefix, word) : word));
  return request([name, ...prefixed], prefixed.find(isKey));
}

/** Turns EVALSHA into EVAL. */
export function withSource(evalsha: Request, lua: string): Request {
  return { ...evalsha, words: ['eval', lua, ...evalsha.words.slice(2)] };
}

export function concat(...parts: RedisKey[]): Buffer {
  return Buffer.concat(parts.map((part) => Buffer.from(part)));
}
