// What the user may do with one key. The view offers nothing else, and so causes no denial.

import { mayRun } from './redis.js';

/** Each command whose permission matters, with as many arguments as it needs. `K` is the key. */
const SAMPLES = [
  'TYPE K', 'PEXPIRETIME K', 'MEMORY USAGE K', 'DESCRIBE K', 'QUARTET REPLICA K', 'XREAD STREAMS K 0',
  'EVAL - 1 K', 'DEL K', 'PEXPIRE K 1', 'PERSIST K', 'SET K - GET', 'JSON.SET K $ 0',
  'HSETNX K - -', 'HSETEX K FIELDS 1 - -', 'HDEL K -', 'HPEXPIRETIME K FIELDS 1 -', 'HSTRLEN K -', 'HMGET K -',
  'LPUSH K -', 'RPUSH K -', 'LSET K 0 -', 'LREM K 1 -', 'SADD K -', 'SREM K -', 'ZADD K 0 -', 'ZREM K -',
  'XADD K * - -', 'XDEL K 0', 'XINFO GROUPS K', 'XINFO CONSUMERS K -', 'XPENDING K -',
].map((line) => line.split(' '));

/** @param {string} db @param {Bytes} key @returns {Promise<Rights>} */
export async function rightsOn(db, key) {
  const allowed = await mayRun(db, SAMPLES.map((words) => words.map((word) => (word === 'K' ? key : word))));
  const denied = new Set(SAMPLES.filter((_, index) => !allowed[index]).map(([name]) => name));
  return (...names) => !names.some((name) => denied.has(name));
}
