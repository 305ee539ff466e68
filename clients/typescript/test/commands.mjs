// Every form of command runs at its level and in its session.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { Command } from 'ioredis';
import { LevelError, Quartet, TooLargeError } from 'quartet-client';
import { KEY_POSITIONS, READS, WRITES } from '../node_modules/quartet-client/dist/command-table.js';
import { connect, isUsedAt, PORTS, test, testBoth, until } from './support.mjs';

const first = ([[error, result]]) => (error ? Promise.reject(error) : result);
const FORMS = {
  keyless: async (db, key) => (await db.scanStream({ match: key, count: 10_000 }).toArray()).flat().length,
  pipeline: (db, key) => db.pipeline().getdel(key).exec().then(first),
  transaction: (db, key) => db.multi().incr(`${key}2`).incr(key).exec().then(first),
  script: async (db, key) => db.evalsha(await db.script('LOAD', "return redis.call('del', KEYS[1])"), 1, key),
  blocking: async (db, key) => (await db.blpop(`${key}2`, 0.01)) === null,
  callback: (db, key) => promisify(db.getdel.bind(db))(key),
  'several slots': (db, key) => db.renamenx(key, `${key}2`),
};

for (const [name, form] of Object.entries(FORMS)) {
  testBoth(`level and session apply: ${name}`, async (key, cluster) => {
    const db = connect({ cluster });
    await db.set(key, 1);
    await assert.rejects(form(db.at('causal'), key), LevelError);
    await db.session(undefined, async (session) => {
      assert.equal(Number(await form(db, key)), 1);
      assert.ok(session.token);
    });
  });
}

test('a command beyond the limits is not sent', async (key) => {
  const [db, zeros] = [connect(), Buffer.alloc((64 << 20) + 1)];
  const longest = zeros.subarray(1);
  for (const [write, limit] of [
    [() => db.set(key, zeros), 64],
    [() => db.rpush(key, zeros.subarray(0, (8 << 20) + 1)), 8],
    [() => db.publish(key, longest), 8],
    [() => db.hset(key, 'a', longest, 'b', longest), 96],
    [async () => db.pipeline().set(key, 1).hset(key, 'f', zeros).exec(), 64],
    [() => db.multi().set(key, longest).set(key, longest).exec(), 96],
  ]) {
    await assert.rejects(write, (it) => it instanceof TooLargeError && it.message.includes(` ${limit} MiB`));
  }
  assert.equal(await db.exists(key), 0);
});

testBoth('documents are edited at a level, with the key prefix', async (key, cluster) => {
  const db = connect({ cluster, keyPrefix: 'shop:' });
  const causal = db.at('causal');
  await db.call('JSON.MSET', key, '$', '{"items":[]}', `${key}2`, '$', '2');
  assert.deepEqual(await causal.call('JSON.ARRAPPEND', key, '$.items', '"apple"'), [1]);
  await assert.rejects(causal.call('JSON.ARRPOP', key, '$.items'), LevelError);
  assert.deepEqual(await causal.call('JSON.MGET', key, `${key}2`, '.'), ['{"items":["apple"]}', '2']);
  assert.equal(await db.call('JSON.DEBUG', 'MEMORY', `${key}2`), 1);
  assert.equal(await connect({ cluster }).call('JSON.GET', `shop:${key}2`), '2');
});

testBoth('weak forms for sessions, limits and leaderboards', async (key, cluster) => {
  const db = connect({ cluster });
  const [best, feed, seen, days] = [...'zlhb'].map((suffix) => key + suffix);
  const steps = [
    [['set', key, 'session'], 'OK'],
    [['getex', key, 'EX', 1000], 'session'],
    [['expire', key, 5, 'NX'], 0],
    [['zadd', best, 'GT', 'CH', 7, 'a', 1, 'b'], 2],
    [['zadd', best, 'GT', 'CH', 3, 'a'], 0],
    [['zremrangebyscore', best, 0, 1], 1],
    [['rpush', feed, 1, 2, 3], 3],
    [['ltrim', feed, -2, -1], 'OK'],
    [['pfadd', seen, 'a'], 1],
    [['setbit', days, 3, 1], 0],
  ];
  for (const [[name, ...args], reply] of steps) assert.equal(await db.at('causal')[name](...args), reply);
  assert.deepEqual([await db.zscore(best, 'a'), await db.lrange(feed, 0, -1)], ['7', ['2', '3']]);
});

testBoth('a weak transaction has the results and errors of a strong one', async (key, cluster) => {
  const db = connect({ cluster, keyPrefix: 'app:' });
  const results = async (level, seconds) => {
    const name = key + level + seconds;
    const multi = db.at(level).multi().hset(name, 'a', 1).incr(name).expire(name, seconds, 'NX');
    return (await multi.hgetall(name).exec()).map(([error, result]) => error?.message ?? result);
  };
  for (const seconds of [1000, 'soon']) {
    assert.deepEqual(await results('causal', seconds), await results('linearizable', seconds));
  }
  await assert.rejects(
    db.at('causal').transaction([key], (multi) => multi.incr(key)),
    LevelError,
  );
});

testBoth('a script can use undeclared keys of other shards', async (key, cluster) => {
  const db = connect({ cluster });
  const script = "for i = 1, 20 do redis.call('incr', KEYS[1] .. i) end return redis.call('incr', KEYS[1])";
  assert.deepEqual([await db.eval(script, 1, key), await db.eval(script, 1, key)], [1, 2]);
  assert.equal(await db.get(`${key}1`), '2');
});

testBoth('WATCH aborts only its own transaction', async (key, cluster) => {
  const db = connect({ cluster, keyPrefix: 'app:' });
  assert.equal(await db.transaction([key], (multi) => db.set(key, 1).then(() => multi.incr(key))), null);
  await assert.rejects(
    db.transaction([key], () => Promise.reject(new RangeError())),
    RangeError,
  );
  await db.incr(key);
  assert.deepEqual(await db.transaction([key], (multi) => multi.incr(key)), [[null, 3]]);
});

test('a blocking command does not delay others', async (key) => {
  const db = connect({ connectionName: key, db: 3 });
  const popped = db.blpop(key, 0);
  await until(() => isUsedAt(db, key));
  await db.rpush(key, 'job');
  assert.deepEqual(await popped, [key, 'job']);
});

test('nothing runs at another level', async (key) => {
  const db = connect();
  await assert.rejects(db.at('strong').set(key, 1), LevelError);
  await assert.rejects(db.at('strong').multi().set(key, 1).exec(), LevelError);
  await assert.rejects(db.call('SET@eventual', key, 1), /cannot send/);
  assert.equal(await db.get(key), null);
});

test('other errors are those of ioredis', async (key) => {
  const db = connect();
  await db.set(key, 'text');
  await assert.rejects(db.lpop(key), { name: 'ReplyError', message: /^WRONGTYPE/ });
  await assert.rejects(db.multi().set(key).exec(), ({ previousErrors }) => previousErrors.length === 1);
  const stranger = connect({ username: 'stranger', password: 'wrong', lazyConnect: true });
  await assert.rejects(stranger.watch(key).next(), /WRONGPASS/);
});

test('the command table matches the node', async () => {
  const leveled = (await connect().command()).filter(([name]) => name.endsWith('@linearizable'));
  const rows = leveled
    .flatMap((row) => (row[9].length > 0 ? row[9] : [row]))
    .filter((row) => row[8].length > 0);
  const [reads, writes] = [new Set(), new Set()];
  for (const [fullName, , flags] of rows) {
    const [name, ...subcommand] = fullName.replace('@linearizable', '').split('|');
    (flags.includes('readonly') ? reads : writes).add(name);
    const keys = new Command(name, [...subcommand, '1', '1', '1', 'STREAMS', 'k', '0']).getKeys();
    assert.ok(keys.length > 0 || KEY_POSITIONS.has(name), `${fullName} would get no key prefix`);
  }
  assert.deepEqual([READS, WRITES], [reads, writes]);
});

test('require and import return the same classes', () => {
  assert.equal(createRequire(import.meta.url)('quartet-client').Quartet, Quartet);
});

test('the first example of the README works', () => {
  const [, example] = /```js\n(.*?)```/s.exec(readFileSync('node_modules/quartet-client/README.md', 'utf8'));
  assert.ok(example.includes('7001, 7002, 7003'));
  const input = example.replace('7001, 7002, 7003', PORTS.join());
  const output = execFileSync(process.execPath, ['--input-type=module'], { input, encoding: 'utf8' });
  assert.deepEqual(output.trim().split('\n'), example.match(/(?<=console.*\/\/ ).*/g));
});

test('times can have fractions of a millisecond', async (key) => {
  const view = connect().at('sequential', { deadlineMs: 60_000.5, maxStalenessMs: 60_000.5 });
  assert.equal(await view.get(key), null);
});
