/** The methods of ioredis that `Quartet` inherits, with their types. */

import { type ChainableCommander, Redis, type RedisCommander } from 'ioredis';
import { type Client, Commander, type ReplyMapping } from './ioredis';

type Protocol<Mapping> = Mapping extends 'resp3' ? 'resp3' : 'resp2';
type Subscription = `${'' | 'p' | 's'}${'' | 'un'}subscribe`;
type Transaction = 'multi' | 'exec' | 'discard' | 'watch' | 'unwatch';
type Replaced = Subscription | Transaction | 'auth' | 'client' | 'hello' | 'quit' | 'reset' | 'select';
type ScanStreams = Pick<Redis, `${'' | 's' | 'h' | 'z'}scan${'' | 'Buffer'}Stream`>;
type All<Mapping> = RedisCommander<{ type: 'default'; mapping: Protocol<Mapping> }>;
type Methods<Mapping> = Pick<All<Mapping>, Exclude<keyof RedisCommander, Replaced>> & ScanStreams;

export type Chain<Mapping> = ChainableCommander<Protocol<Mapping>>;

abstract class Scanning extends Commander {}
for (const name of Object.getOwnPropertyNames(Redis.prototype)) {
  if (/scan(Buffer)?Stream$/i.test(name))
    Reflect.set(Scanning.prototype, name, Reflect.get(Redis.prototype, name));
}

export const Commands = Scanning as unknown as new <Mapping extends ReplyMapping>(
  client: Client,
) => Methods<Mapping>;
