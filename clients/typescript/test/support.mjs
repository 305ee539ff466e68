// The cluster of tests/packages/run.py, its faults, and a proxy that loses replies.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import net from 'node:net';
import nodeTest from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, Redis } from 'ioredis';
import { Quartet } from 'quartet-client';

export const HOST = '127.0.0.1';
export const NODES = JSON.parse(process.env.QUARTET_NODES);
export const PORTS = NODES.map(({ resp }) => Number(resp.split(':')[1]));
const LIMIT_MS = 60_000;
const cleanups = [];

/** With a port, even a cluster client uses only that port. */
export function connect({
  cluster,
  port,
  scaleReads = 'master',
  retryForMs = LIMIT_MS,
  onSessionReset,
  ...options
} = {}) {
  const address = { host: HOST, port: port ?? PORTS[0] };
  const client = cluster
    ? new Cluster([address], { redisOptions: options, scaleReads, natMap: port && (() => address) })
    : new Redis({ ...address, ...options });
  client.on('error', () => {});
  const db = new Quartet(client, { retryForMs, onSessionReset });
  cleanups.push(() => db.disconnect());
  return db;
}

/** Gives the test an unused key, and closes what it has opened. */
export function test(name, body) {
  nodeTest(name, { timeout: 2 * LIMIT_MS }, (context) => {
    context.after(() => cleanups.splice(0).forEach((cleanup) => cleanup()));
    return body(randomUUID());
  });
}

export function testBoth(name, body) {
  test(`${name} (Redis)`, (key) => body(key, false));
  test(`${name} (Cluster)`, (key) => body(key, true));
}

export async function until(condition) {
  for (const deadline = performance.now() + LIMIT_MS; performance.now() < deadline; await sleep(2)) {
    const result = await condition();
    if (result) return result;
  }
  assert.fail('the condition never became true');
}

/** Skips statuses up to an event of this kind. It never skips a change. */
export function nextEvent(watch, kind = 'change') {
  return until(async () => {
    const { value } = await watch.next();
    return value.kind === kind ? value : assert.notEqual(value.kind, 'change');
  });
}

/** Whether another connection with this name has sent a command to the node of `db`. */
export async function isUsedAt(db, name) {
  const lines = (await db.client.client('LIST')).split('\n');
  return lines.some((line) => line.includes(`name=${name} `) && line.includes('cmd=with'));
}

export async function isolated(node, body) {
  const fault = (...words) =>
    execFileSync(process.env.QUARTET_BIN, ['fault', ...words, '--at', NODES[0].resp]);
  fault('isolate', String(node));
  try {
    await body();
  } finally {
    fault('heal');
    for (const port of PORTS) await connect({ port }).mget([...Array(32).keys()]);
  }
}

export async function listen(server) {
  const [first, last] = (process.env.TEST_PORTS ?? '12000-29999').split('-').map(Number);
  cleanups.push(() => server.close());
  await until(() => once(server.listen(randomInt(first, last), HOST), 'listening').catch(() => false));
  return server.address().port;
}

/** Forwards to node 1. Closes the connection at the reply to the next request with `loseReplyTo`. */
export async function startProxy() {
  const proxy = { loseReplyTo: undefined, isSilent: false };
  const server = net.createServer((client) => {
    const node = net.connect(PORTS[0], HOST);
    const close = () => [client, node].forEach((socket) => socket.destroy());
    let isDoomed = false;
    for (const socket of [client, node]) socket.on('error', close).on('close', close);
    node.on('data', (data) => (isDoomed ? close() : client.write(data)));
    client.on('data', (data) => {
      if (proxy.loseReplyTo && data.includes(proxy.loseReplyTo))
        [isDoomed, proxy.loseReplyTo, proxy.unanswered] = [true, undefined, data];
      if (!proxy.isSilent) node.write(data);
    });
  });
  return Object.assign(proxy, { port: await listen(server) });
}
