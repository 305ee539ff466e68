// Locks on a healthy cluster.
import assert from 'node:assert/strict';
import os from 'node:os';
import { mock } from 'node:test';
import { LockLostError, LockTimeoutError } from 'quartet-client';
import { connect, PORTS, test, testBoth, until } from './support.mjs';

const LONG = { ttlMs: 600_000, owner: 'me' };

testBoth('holders exclude each other and tokens increase', async (key, cluster) => {
  const db = connect({ cluster, keyPrefix: 'app:' });
  let previous = 0n;
  const increment = async ({ token }) => {
    assert.ok(token > previous);
    previous = token;
    await db.set(`${key}n`, Number(await db.get(`${key}n`)) + 1);
  };
  await Promise.all(Array.from({ length: 5 }, () => db.at('eventual').lock(key, increment, LONG)));
  assert.equal(await db.get(`${key}n`), '5');
});

test('a lock is held until its work fails', async (key) => {
  const db = connect({ keyPrefix: 'app:' });
  const work = async ({ token, held }) => {
    assert.match(await db.get(key), /^me:/);
    assert.deepEqual([token, held], [db.currentSession.achieved.version, true]);
    await assert.rejects(db.lock(key, assert.fail, { waitMs: 20 }), LockTimeoutError);
    await assert.rejects(db.lock(key, assert.fail, { signal: AbortSignal.timeout(20) }), {
      name: 'TimeoutError',
    });
    throw new RangeError();
  };
  await assert.rejects(db.lock(key, work, LONG), RangeError);
  assert.equal(await db.exists(key), 0);
});

test('a lock is lost after a suspend that outlasts it', async (key) => {
  const work = async (lock) => {
    const uptime = os.uptime;
    mock.method(os, 'uptime', () => uptime() + 600);
    assert.equal(lock.held, false);
    await until(() => lock.signal.aborted);
  };
  await assert.rejects(connect().lock(key, work, LONG), LockLostError).finally(() => mock.reset());
});

test('a lost lock is reported and its successor is kept', async (key) => {
  const db = connect();
  await assert.rejects(
    db.lock(key, () => db.set(key, 'successor'), LONG),
    LockLostError,
  );
  assert.equal(await db.get(key), 'successor');
});

test('options in place of the work are rejected', async (key) => {
  await assert.rejects(connect().lock(key, LONG, assert.fail), TypeError);
});

test('waiters get the lock in the order of their arrival', async (key) => {
  const [db, observers] = [connect({ cluster: true }), PORTS.map((port) => connect({ port }))];
  const blocked = async () => {
    const infos = await Promise.all(observers.map((observer) => observer.info('clients')));
    return infos.reduce((sum, info) => sum + Number(/blocked_clients:(\d+)/.exec(info)[1]), 0);
  };
  const [order, waiters] = [[], []];
  const queue = async () => {
    for (let number = 0; number < 12; number++) {
      waiters.push(db.lock(key, () => order.push(number), LONG));
      await until(async () => (await blocked()) === waiters.length);
    }
  };
  await db.lock(key, queue, LONG);
  await db.lock(key, () => order.push('again'), LONG);
  assert.deepEqual(order, [...waiters.keys(), 'again']);
});
