/**
 * Classes of commands. A test compares `READS` and `WRITES` with a node's `COMMAND`.
 *
 * A command that is in no class still runs at its level and in its session, but is never resent.
 */

const names = (list: string): ReadonlySet<string> => new Set(list.trim().split(/\s+/));

/** The reads that WITH accepts. */
export const READS = names(`
  bitcount bitfield_ro bitpos conflicts describe digest eval_ro evalsha_ro exists expiretime fcall_ro geodist
  geohash geopos georadius_ro georadiusbymember_ro geosearch get getbit getrange hexists hexpiretime
  hget hgetall hkeys hlen hmget hpexpiretime hpttl hrandfield hscan hstrlen httl hvals lcs lindex llen
  lpos lrange memory mget object pexpiretime pfcount pttl scard sdiff sinter sintercard sismember
  smembers smismember sort_ro srandmember sscan strlen substr sunion touch ttl type xinfo xlen xpending
  xrange xread xrevrange zcard zcount zdiff zinter zintercard zlexcount zmscore zrandmember zrange
  zrangebylex zrangebyscore zrank zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion
  json.arrindex json.arrlen json.debug json.get json.mget json.objkeys json.objlen json.resp json.strlen
  json.type
`);
/** The writes that WITH accepts. */
export const WRITES = names(`
  append bitfield bitop blmove blmpop blpop brpop brpoplpush bsetnx bzmpop bzpopmax bzpopmin copy decr
  decrby del delex delifeq eval evalsha expire expireat fcall geoadd georadius georadiusbymember
  geosearchstore getdel getex getset hdel hexpire hexpireat hgetdel hgetex hincrby hincrbyfloat hmset
  hpersist hpexpire hpexpireat hset hsetex hsetnx incr incrby incrbyfloat linsert lmove lmpop lpop lpush
  lpushx lrem lset ltrim move mset msetex msetnx persist pexpire pexpireat pfadd pfmerge psetex rename
  renamenx rpop rpoplpush rpush rpushx sadd sdiffstore set setbit setex setnx setrange sinterstore smove
  sort spop srem sunionstore unlink xack xackdel xadd xautoclaim xclaim xdel xdelex xgroup xnack xreadgroup
  xsetid xtrim zadd zdiffstore zincrby zinterstore zmpop zpopmax zpopmin zrangestore zrem zremrangebylex
  zremrangebyrank zremrangebyscore zunionstore
  json.arrappend json.arrinsert json.arrpop json.arrtrim json.clear json.del json.forget json.merge
  json.mset json.numincrby json.nummultby json.set json.strappend json.toggle
`);
export const OTHER_READS = names('dbsize dump keys randomkey scan wait waitaof watch');
export const BLOCKING = names(`
  blmove blmpop blpop brpop brpoplpush bsetnx bzmpop bzpopmax bzpopmin wait waitaof
`);
/** These have no level. */
export const PLAIN = names(`
  acl bgrewriteaof bgsave client cluster command config echo function info lastsave latency module ping
  publish pubsub quartet role save script sentinel slowlog spublish time
`);
/** These would change a pooled connection, or bypass the level or the session. */
export const REJECTED = names(`
  auth consistency discard exec hello monitor multi psubscribe punsubscribe quit reset select session
  ssubscribe subscribe sunsubscribe unsubscribe unwatch watch with
`);

type IsKey = (index: number, count: number) => boolean;
const isFirst: IsKey = (at) => at === 0;
const JSON_COMMANDS = [...READS, ...WRITES].filter((name) => name.startsWith('json.'));
/** Which arguments are keys, for the commands that ioredis does not know. */
export const KEY_POSITIONS = new Map<string, IsKey>([
  ...['bsetnx', 'conflicts', 'delifeq', ...JSON_COMMANDS].map((name) => [name, isFirst] as const),
  ['describe', () => true],
  ['json.debug', (at) => at === 1],
  ['json.mget', (at, count) => at < count - 1],
  ['json.mset', (at) => at % 3 === 0],
]);
