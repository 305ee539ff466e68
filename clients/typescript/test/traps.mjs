// What goes wrong without an error when levels are sent as raw commands.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { mock } from 'node:test';
import { BehindError, NoQuorumError, SessionError, UnknownOutcomeError } from 'quartet-client';
import { connect, HOST, isolated, nextEvent, PORTS, startProxy, test, testBoth, until } from './support.mjs';

testBoth('the level holds after a reconnect', async (key, cluster) => {
  const proxy = await startProxy();
  const db = connect({ cluster, port: proxy.port });
  const achieved = (level) =>
    db.session(undefined, async (session) => {
      await db.at(level).get(key);
      return session.achieved.level;
    });
  proxy.loseReplyTo = 'eventual';
  const levels = ['eventual', 'causal', 'sequential', 'linearizable'];
  assert.deepEqual(await Promise.all(levels.map(achieved)), levels);
  assert.equal(proxy.loseReplyTo, undefined);
});

testBoth('keyPrefix applies once', async (key, cluster) => {
  const db = connect({ cluster, keyPrefix: 'app:' });
  db.defineCommand('bump', { numberOfKeys: 1, lua: "return redis.call('incr', KEYS[1])" });
  await db.at('causal').set(key, 1);
  await db.bump(key);
  await db.multi().incr(key).bump(key).exec();
  assert.deepEqual(await connect().client.mget(`app:${key}`, key), ['4', null]);
  assert.equal(await db.call('DELIFEQ', key, 4), 1);
});

for (const options of [{}, { protocol: 2, stringNumbers: true }, { replyMapping: 'resp3' }]) {
  testBoth(`results have their usual types with ${JSON.stringify(options)}`, async (key, cluster) => {
    const [hash, scores, stream] = ['h', 'z', 'x'].map((suffix) => key + suffix);
    const commands = [
      ['set', key, Buffer.from([255])],
      ['getBuffer', key],
      ['dumpBuffer', key],
      ['keys', key],
      ['hset', hash, { a: 1 }],
      ['hgetall', hash],
      ['hgetallBuffer', hash],
      ['zadd', scores, 1.5, 'a'],
      ['zrange', scores, 0, -1, 'WITHSCORES'],
      ['zscore', scores, 'a'],
      ['xadd', stream, '1-1', 'a', 1],
      ['xread', 'STREAMS', stream, 0],
      ['ping'],
      ['del', key, hash, scores, stream],
    ];
    const results = async (db) => {
      const single = [];
      for (const [name, ...args] of commands) single.push(await db[name](...args));
      return [single, await db.pipeline(commands).exec(), await db.multi(commands).exec()];
    };
    const expected = await results(connect(options).client);
    assert.deepEqual(await results(connect({ cluster, ...options }).at('sequential')), expected);
  });
}

test('versions are not rounded', async (key) => {
  const db = connect();
  const write = (name) =>
    db.session(undefined, async (session) => {
      await db.set(name, 1);
      const [item] = await db.client.call('DESCRIBE', name);
      const version = BigInt(item[item.indexOf('version') + 1]);
      assert.equal(session.achieved.version, version);
      return version;
    });
  const needsAllBits = (version) => BigInt(Number(version)) !== version;
  await until(async () => (await Promise.all([...'abcdefgh'].map((n) => write(key + n)))).some(needsAllBits));
});

testBoth('a write whose reply is lost counts once', async (key, cluster) => {
  const proxy = await startProxy();
  const db = connect({ cluster, port: proxy.port });
  for (const level of ['linearizable', 'causal']) {
    proxy.loseReplyTo = 'incr';
    assert.equal(await db.at(level).incr(key + level), 1);
    assert.deepEqual([await db.get(key + level), proxy.loseReplyTo], ['1', undefined]);
  }
});

testBoth('a weak transaction whose reply is lost counts once', async (key, cluster) => {
  const proxy = await startProxy();
  const db = connect({ cluster, port: proxy.port });
  proxy.loseReplyTo = 'incr';
  const results = await db.at('causal').multi().incr(key).expire(key, 1000, 'NX').exec();
  assert.deepEqual(results.flat(), [null, 1, null, 1]);
  assert.deepEqual([await db.get(key), proxy.loseReplyTo], ['1', undefined]);
});

test('a weak write counts once if an attempt is resolved much later', async (key) => {
  const proxy = await startProxy();
  const [db, remote] = [connect({ port: proxy.port }), connect({ port: PORTS[2] }).client];
  await remote.call('INCRBY@eventual', key, 0);
  await isolated(3, async () => {
    proxy.loseReplyTo = 'incr';
    await db.at('eventual').incr(key);
    const replay = net.connect(PORTS[2], HOST);
    replay.write(proxy.unanswered);
    const [reply] = await once(replay, 'data');
    replay.destroy();
    assert.match(String(reply), /tentative/);
    // This is resolved after the replayed attempt.
    await remote.call('INCRBY@eventual', key, 1000);
    await until(async () => (await db.get(key)) === '1');
    for (let count = 0; count < 70; count++) await db.incr(key);
  });
  await until(async () => (await db.get(key)) > 1000);
  assert.equal(await db.get(key), '1071');
});

// A stopped process sees both clocks advance, and a suspended machine only the wall clock.
for (const [name, clock] of Object.entries({ monotonic: performance, wall: Date })) {
  test(`a write is not resent after its request ID may have expired by the ${name} clock`, async (key) => {
    const proxy = await startProxy();
    const db = connect({ port: proxy.port });
    proxy.loseReplyTo = 'incr';
    const now = clock.now.bind(clock);
    mock.method(clock, 'now', () => now() + (proxy.unanswered ? 600_000 : 0));
    await assert.rejects(db.incr(key), UnknownOutcomeError).finally(() => mock.reset());
    assert.equal(await db.get(key), '1');
  });
}

testBoth('a write without a request ID is not resent', async (key, cluster) => {
  const proxy = await startProxy();
  const db = connect({ cluster, port: proxy.port });
  proxy.loseReplyTo = 'exec';
  await assert.rejects(db.multi().rpush(key, 1, 2, 3).exec(), UnknownOutcomeError);
  await until(() => db.llen(key));
  proxy.loseReplyTo = 'blpop';
  await assert.rejects(db.blpop(key, 0), UnknownOutcomeError);
  assert.equal(await db.llen(key), 2);
});

test('a session never reads stale data at another node, nor through Cluster', async (key) => {
  const [writer, reader] = [connect(), connect({ port: PORTS[2] })];
  const scaleReads = (nodes) => nodes.find((node) => node?.options.port === PORTS[2]);
  const cluster = connect({ cluster: true, scaleReads }).at('sequential');
  await writer.set(key, 'old');
  await until(
    async () => (await cluster.get(key)) === 'old' && (await reader.at('sequential').get(key)) === 'old',
  );
  await isolated(3, async () => {
    await writer.set(key, 'new');
    const { token } = writer.currentSession;
    assert.equal(await reader.client.call('GET@sequential', key), 'old');
    assert.equal(await cluster.session(token, () => cluster.get(key)), 'new');
    await reader.session(token, async () => {
      const view = reader.at('sequential', { deadlineMs: 250 });
      await assert.rejects(view.get(key), BehindError);
      await assert.rejects(view.keys(key), BehindError);
      assert.ok((await view.pipeline().get(key).exec())[0][0] instanceof BehindError);
    });
    await assert.rejects(reader.at('linearizable', { deadlineMs: 250 }).get(key), NoQuorumError);
    await assert.rejects(reader.at('eventual', { maxStalenessMs: 1, deadlineMs: 250 }).get(key), BehindError);
  });
});

test('a transaction applies nothing if the user may not send MULTI', async (key) => {
  await connect().acl('SETUSER', key, 'on', '>pw', '~*', '+@all', '-@transaction');
  const db = connect({ username: key, password: 'pw' });
  await assert.rejects(db.multi().incr(key).exec(), /NOPERM/);
  assert.equal(await db.get(key), null);
});

test('quit waits for the commands in flight', async (key) => {
  const db = connect();
  const written = Promise.all([db.incr(key), db.at('causal').pipeline().incr(key).exec()]);
  assert.equal(await db.quit(), 'OK');
  await written;
  await assert.rejects(db.get(key), /closed/);
});

test('events and metadata can be converted to JSON', async (key) => {
  const db = connect();
  await db.set(key, 'v');
  const { achieved } = db.currentSession;
  const watch = db.watch(key, { initial: true });
  const event = JSON.parse(JSON.stringify(await nextEvent(watch)));
  assert.deepEqual([event.value, event.version], ['v', String(achieved.version)]);
  assert.equal(JSON.parse(JSON.stringify(achieved)).version, event.version);
});

test('only the implicit session drops a token of another cluster', async (key) => {
  const resets = [];
  const db = connect({ onSessionReset: (cause) => resets.push(cause) });
  await db.set(key, 1);
  const { token } = db.currentSession;
  const foreign = token.slice(0, 4) + (token[4] === 'A' ? 'B' : 'A') + token.slice(5);
  await assert.rejects(
    db.session(foreign, () => db.get(key)),
    SessionError,
  );
  db.currentSession.observe(foreign, token);
  assert.deepEqual(await Promise.all([db.get(key), db.get(key)]), ['1', '1']);
  assert.deepEqual(resets, ['restore']);
});
