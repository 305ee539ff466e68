// What the user may do with keys. The view offers nothing else, and so causes no denial.

import { mayRun, rejections } from '../commands.js';
import { identity } from '../identity.js';

/** Each command whose permission matters, with as many arguments as it needs. `K` is the key. */
const SAMPLES = [
  'TYPE K', 'EXISTS K', 'PTTL K', 'PEXPIRETIME K', 'MEMORY USAGE K', 'DESCRIBE K', 'QUARTET REPLICA K', 'CONFLICTS K',
  'XREAD STREAMS K 0', 'EVAL - 1 K', 'DEL K', 'PEXPIRE K 1', 'PEXPIREAT K 1', 'PERSIST K',
  'STRLEN K', 'GETRANGE K 0 0', 'SET K - GET', 'GETEX K', 'APPEND K -', 'INCRBY K 1', 'INCRBYFLOAT K 1', 'SETBIT K 0 1',
  'PFADD K -', 'JSON.DEBUG MEMORY K', 'JSON.GET K', 'JSON.SET K $ 0', 'JSON.DEL K', 'JSON.NUMINCRBY K $ 1',
  'JSON.ARRAPPEND K $ 0', 'JSON.STRAPPEND K $ 0',
  'HLEN K', 'HSCAN K 0', 'HGET K -', 'HMGET K -', 'HEXISTS K -', 'HSTRLEN K -', 'HPTTL K FIELDS 1 -', 'HSET K - -',
  'HSETEX K FIELDS 1 - -', 'HDEL K -', 'HINCRBY K - 1', 'HINCRBYFLOAT K - 1',
  'LLEN K', 'LRANGE K 0 0', 'LINDEX K 0', 'LPUSH K -', 'RPUSH K -', 'LPUSHX K -', 'RPUSHX K -', 'LSET K 0 -', 'LREM K 1 -',
  'LTRIM K 0 0', 'SCARD K', 'SSCAN K 0', 'SISMEMBER K -', 'SMISMEMBER K -', 'SADD K -', 'SREM K -',
  'ZCARD K', 'ZRANGE K 0 0', 'ZSCAN K 0', 'ZSCORE K -', 'ZMSCORE K -', 'ZADD K 0 -', 'ZINCRBY K 1 -', 'ZREM K -',
  'ZREMRANGEBYSCORE K 0 0', 'ZREMRANGEBYLEX K - +', 'ZREMRANGEBYRANK K 0 0',
  'XLEN K', 'XRANGE K - +', 'XREVRANGE K + -', 'XADD K * - -', 'XDEL K 0', 'XINFO GROUPS K', 'XINFO CONSUMERS K -', 'XPENDING K -',
].map((line) => line.split(' '));
/** How the denial of a permitted command ends, if only its key is not permitted. */
const KEY_DENIAL = /^NOPERM .* key$/;

/** @param {Bytes} key */
const samplesFor = (key) => SAMPLES.map((words) => words.map((word) => (word === 'K' ? key : word)));

/** A command without a sample counts as denied. @param {boolean[]} allowed for each sample @returns {Rights} */
function rightsOf(allowed) {
  const names = new Set(SAMPLES.map(([name]) => name));
  for (const [index, [name]] of SAMPLES.entries()) if (!allowed[index]) names.delete(name);
  return (...needed) => needed.every((name) => names.has(name));
}

/** @param {string} db @param {Bytes} key */
export const rightsOn = async (db, key) => rightsOf(await mayRun(db, samplesFor(key)));

/** The commands with which the user can write at least some keys of a database. @param {string} db */
export async function rightsToWrite(db) {
  const errors = await rejections(db, samplesFor('-'));
  return rightsOf(errors.map((error) => identity?.has_writable_keys !== false && (!error || KEY_DENIAL.test(error))));
}
