// Watches and locks over time and through failures. The last test kills a node.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { BehindError, LevelError, LockLostError, NoQuorumError } from 'quartet-client';
import { connect, isUsedAt, isolated, nextEvent, NODES, PORTS, startProxy, test, until } from './support.mjs';

test('64 MiB pass through commands, pipelines and transactions', async (key) => {
  const db = connect({ port: PORTS[1] });
  const [value, hash] = [randomBytes(64 << 20), `${key}-hash`];
  const last = async (chain) => (await chain.exec()).at(-1)[1];
  await assert.rejects(db.at('causal').set(key, value.subarray(0, (8 << 20) + 1)), LevelError);
  await db.at('linearizable;1ms, causal').set(key, value);
  assert.ok(!db.currentSession.achieved.tentative);
  assert.ok(value.equals(await db.getBuffer(key)));
  assert.ok(value.equals(await last(db.pipeline().hset(hash, 'f', value).hgetBuffer(hash, 'f'))));
  assert.ok(value.equals(await last(db.multi().set(key, value.subarray(1)).hgetBuffer(hash, 'f'))));
  assert.ok(value.subarray(1).equals(await db.getdelBuffer(key)));
  await db.del(hash);
});

test('a lock is renewed until its key is deleted', async (key) => {
  const db = connect();
  const work = async (lock) => {
    const firstExpiry = await db.pexpiretime(key);
    await until(async () => (await db.pexpiretime(key)) > firstExpiry + 8000);
    assert.ok(lock.held);
    await db.del(key);
    await until(() => lock.signal.aborted);
  };
  await assert.rejects(db.lock(key, work, { ttlMs: 8000 }), LockLostError);
});

test('a silent node ends a lock and is reported by a watch', async (key) => {
  const proxy = await startProxy();
  const db = connect({ port: proxy.port });
  const watch = db.watch(`${key}-quiet`);
  await nextEvent(watch, 'progress');
  const work = async (first) => {
    proxy.isSilent = true;
    const event = watch.next();
    await connect().lock(key, (second) => assert.ok(!first.held && second.token > first.token));
    await until(() => first.signal.aborted);
    assert.equal((await event).value.kind, 'behind');
    proxy.isSilent = false;
  };
  await assert.rejects(db.lock(key, work, { ttlMs: 2000 }), LockLostError);
});

test('commands end at a silent node', async (key) => {
  const proxy = await startProxy();
  const db = connect({ port: proxy.port, retryForMs: 0 });
  await db.blpop(key, 0.001);
  await db.get(key);
  proxy.isSilent = true;
  const errors = (await Promise.allSettled([db.blpop(key, 0), db.get(key), db.ping()])).map(
    (it) => it.reason.name,
  );
  assert.deepEqual(errors, ['UnknownOutcomeError', 'ConnectionError', 'ConnectionError']);
});

for (const levels of [['linearizable'], ['linearizable', 'causal']]) {
  test(`a session merges the tokens of a thousand concurrent calls (${levels})`, async (key) => {
    const [db, reader] = [connect(), connect({ port: PORTS[2] })];
    const keys = Array.from({ length: 1000 }, (_, n) => key + n);
    await Promise.all(keys.map((each, n) => db.at(levels[n % levels.length]).incr(each)));
    const { token } = db.currentSession;
    // Tokens without tentative writes always cover each other.
    assert.ok(levels.includes('causal') || !token.includes('.'), token);
    const values = await reader.session(token, () => reader.at('sequential').mget(keys));
    assert.deepEqual(values, Array(1000).fill('1'));
  });
}

test('only the implicit session gives up a stranded write', async (key) => {
  const resets = [];
  const [db, remote] = [
    connect({ onSessionReset: (cause) => resets.push(cause) }),
    connect({ port: PORTS[2] }),
  ];
  await isolated(3, async () => {
    await remote.at('causal').incr(`${key}-stranded`);
    const { token } = remote.currentSession;
    for (const write of [() => db.set(key, 1), () => db.multi().set(key, 1).exec()]) {
      db.currentSession.observe(token);
      assert.ok(await write());
    }
    const explicit = db.session(token, () => db.at('linearizable', { deadlineMs: 250 }).set(key, 2));
    await assert.rejects(explicit, NoQuorumError);
  });
  assert.deepEqual(resets, ['stranded-write', 'stranded-write']);
});

test('a watch at an isolated node reports it and catches up', async (key) => {
  const watch = connect({ port: PORTS[2] }).watch(key);
  await nextEvent(watch, 'ready');
  await isolated(3, async () => {
    await connect().set(key, 1);
    await until(async () => (await nextEvent(watch, 'behind')).error instanceof BehindError);
  });
  assert.equal((await nextEvent(watch)).value, '1');
});

const FAILURES = {
  partition: (node, body) => isolated(node.id, body),
  kill: (node, body) => process.kill(node.pid, 'SIGKILL') && body(),
};

for (const [name, during] of Object.entries(FAILURES)) {
  test(`a watch resumes at another node after a ${name}`, async (key) => {
    const db = connect({ cluster: true, connectionName: key });
    const observers = PORTS.map((port) => connect({ port }));
    const watch = db.watch(key);
    const first = nextEvent(watch);
    const victim = await until(async () => {
      const blocked = await Promise.all(observers.map((observer) => isUsedAt(observer, key)));
      return NODES[blocked.indexOf(true)];
    });
    for (let n = 0; n < 10; n++) await db.set(key + n, n);
    assert.equal((await first).value, '0');
    await during(victim, async () => {
      for (let n = 10; n < 20; n++) await db.set(key + n, n);
      for (let n = 1; n < 20; n++) assert.equal((await nextEvent(watch)).value, String(n));
    });
  });
}
