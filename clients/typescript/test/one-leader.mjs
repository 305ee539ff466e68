// Runs on a cluster with one shard, so that the slot map lists two nodes as replicas. It kills the leader.
import assert from 'node:assert/strict';
import { Cluster } from 'ioredis';
import { Quartet } from 'quartet-client';
import { connect, HOST, isUsedAt, nextEvent, NODES, PORTS, test, until } from './support.mjs';

test('watches stay at the leader, and move to a replica when it is killed', async (key) => {
  const port = await until(async () => {
    const [[, , leader, ...replicas]] = await connect().client.cluster('SLOTS');
    return replicas.length === 2 && leader[1];
  });
  // Each client makes its own random choice of a node.
  const clients = Array.from({ length: 8 }, () => {
    const cluster = new Cluster([{ host: HOST, port }], { redisOptions: { connectionName: key } });
    return new Quartet(cluster.on('error', () => {}), { retryForMs: 60_000 });
  });
  try {
    const watches = clients.map((db) => db.watch(key));
    for (const watch of watches) await nextEvent(watch, 'ready');
    for (const other of PORTS) assert.equal(await isUsedAt(connect({ port: other }), key), other === port);
    process.kill(NODES[PORTS.indexOf(port)].pid, 'SIGKILL');
    await clients[0].set(key, 'after');
    for (const watch of watches) assert.equal((await nextEvent(watch)).value, 'after');
  } finally {
    for (const db of clients) db.disconnect();
  }
});
