// Watches on a healthy cluster.
import assert from 'node:assert/strict';
import { TooOldError } from 'quartet-client';
import { connect, isUsedAt, nextEvent, startProxy, test, testBoth, until } from './support.mjs';

testBoth('a listing includes the writes made during it', async (key, cluster) => {
  const db = connect({ cluster, keyPrefix: 'é:' });
  const all = (value) => new Map(Array.from({ length: 150 }, (_, n) => [`${key}[*]${n}`, value]));
  await db.mset(all('old').set(`${key}*`, 'outside'));
  const watch = db.watch(`${key}[*]`, { initial: true });
  const first = await nextEvent(watch);
  assert.deepEqual([first.event, first.value, first.id], ['listed', 'old', undefined]);
  await db.mset(all('new'));
  await db.del(first.key);
  const copy = new Map();
  for await (const event of watch) {
    if (event.kind === 'synced') break;
    if (event.kind === 'change') copy.set(event.key, event.value);
  }
  assert.deepEqual(copy, all('new').set(first.key, undefined));
});

for (const options of [{}, { protocol: 2 }, { replyMapping: 'resp3' }]) {
  test(`changes arrive once and can be resumed with ${JSON.stringify(options)}`, async (key) => {
    const proxy = await startProxy();
    const [writer, reader] = [connect(), connect({ port: proxy.port, ...options })];
    const watch = reader.watch(key, { exact: true });
    await nextEvent(watch, 'ready');
    await writer.set(`${key}-other`, 1);
    await writer.set(key, Buffer.from([255]), 'PXAT', 4e12);
    proxy.loseReplyTo = 'xread';
    assert.ok((await nextEvent(watch, 'behind')).error);
    const first = await nextEvent(watch);
    assert.deepEqual([first.key, first.valueBuffer, first.expiresAtMs], [key, Buffer.from([255]), 4e12]);
    assert.equal(first.version, writer.currentSession.achieved.version);
    assert.ok(reader.currentSession.token);
    await writer.del(key);
    const second = await nextEvent(watch);
    assert.deepEqual([second.event, second.type], ['del', 'none']);
    assert.deepEqual(await nextEvent(writer.watch(key, { exact: true, after: first.id })), second);
  });
}

test('an old position fails or lists again', async (key) => {
  const db = connect();
  await db.set(key, 1);
  await assert.rejects(nextEvent(db.watch(key, { after: '1-0' })), TooOldError);
  const watch = db.watch(key, { after: '1-0', initial: true });
  await nextEvent(watch, 'reset');
  assert.equal((await nextEvent(watch)).event, 'listed');
});

test('a watch waits on its own connection, until its signal or disconnect()', async (key) => {
  const [db, stop] = [connect({ connectionName: key }), new AbortController()];
  const aborted = assert.rejects(nextEvent(db.watch(key, { signal: stop.signal })), { name: 'AbortError' });
  const closed = assert.rejects(nextEvent(db.watch(key)), /the client is closed/);
  await until(() => isUsedAt(db, key));
  stop.abort();
  await aborted;
  db.disconnect();
  await closed;
});

test('a stored key does not hide the change stream', async (key) => {
  const db = connect();
  await db.mset(key, 1, `__changes__:${key}`, 1);
  assert.equal((await nextEvent(db.watch(key, { initial: true }))).event, 'listed');
});

test('a position must be an ID', async (key) => {
  await assert.rejects(async () => nextEvent(connect().watch(key, { after: '$' })), /ID of an event/);
});
