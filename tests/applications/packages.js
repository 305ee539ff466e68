// What applications for node do with Redis, done by the packages that they use, on the database that DATABASE names.
'use strict';
const { assert, same, nodes, run } = require('../clients/expect.js');

const at = { host: nodes[0].host, port: nodes[0].port, db: Number(process.env.DATABASE) };
const other = { ...at, port: nodes[1].port };
const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function until(condition, seconds = 15) {
  for (let end = Date.now() + seconds * 1000; Date.now() < end; await wait(20)) if (await condition()) return;
  assert.fail('not in time');
}

run({
  'bullmq: jobs, delays and retries': async () => {
    const { Queue, Worker, QueueEvents } = require('bullmq');
    const queue = new Queue('fw', { connection: at });
    const events = new QueueEvents('fw', { connection: other });
    await events.waitUntilReady();
    const tries = {};
    const worker = new Worker('fw', async (job) => {
      tries[job.data.n] = (tries[job.data.n] || 0) + 1;
      if (job.data.n % 5 === 0 && tries[job.data.n] === 1) throw new Error('once more');
      return job.data.n * 2;
    }, { connection: { ...other, maxRetriesPerRequest: null }, concurrency: 4 });
    const jobs = await Promise.all(Array.from({ length: 20 }, (_, n) => queue.add('double', { n }, { attempts: 3, delay: n % 4 === 0 ? 100 : 0 })));
    same(await Promise.all(jobs.map((job) => job.waitUntilFinished(events, 20000))), jobs.map((_, n) => n * 2));
    same((await queue.getJobCounts('completed')).completed, 20);
    await worker.close();
    await events.close();
    await queue.close();
  },
  'bull: jobs': async () => {
    const Bull = require('bull');
    const queue = new Bull('fwbull', { redis: at });
    queue.process(2, async (job) => job.data.n + 1);
    const jobs = await Promise.all(Array.from({ length: 10 }, (_, n) => queue.add({ n })));
    same(await Promise.all(jobs.map((job) => job.finished())), jobs.map((_, n) => n + 1));
    await queue.close();
  },
  'bee-queue: jobs': async () => {
    const Bee = require('bee-queue');
    const queue = new Bee('fwbee', { redis: at });
    const done = new Set();
    queue.process(3, async (job) => job.data.n);
    queue.on('succeeded', (_, result) => done.add(result));
    for (let n = 0; n < 10; n += 1) await queue.createJob({ n }).save();
    await until(() => done.size === 10);
    await queue.close(1000);
  },
  'rate-limiter-flexible: no more than the points': async () => {
    const Redis = require('ioredis');
    const { RateLimiterRedis } = require('rate-limiter-flexible');
    const client = new Redis(at);
    const limiter = new RateLimiterRedis({ storeClient: client, points: 5, duration: 30, keyPrefix: 'fw' });
    const answers = await Promise.allSettled(Array.from({ length: 12 }, () => limiter.consume('user')));
    same(answers.filter((answer) => answer.status === 'fulfilled').length, 5);
    await client.quit();
  },
  'redlock: one holder at a time': async () => {
    const Redis = require('ioredis');
    const { default: Redlock } = require('redlock');
    const client = new Redis(at);
    const locks = new Redlock([client], { retryCount: 100, retryDelay: 20 });
    let [held, most, times] = [0, 0, 0];
    await Promise.all(Array.from({ length: 5 }, () => locks.using(['fw:lock'], 5000, async () => {
      held += 1;
      most = Math.max(most, held);
      await wait(5);
      held -= 1;
      times += 1;
    })));
    same([most, times], [1, 5]);
    await client.quit();
  },
  'connect-redis: a session is kept': async () => {
    const { createClient } = require('redis');
    const { RedisStore } = require('./es_module.js').requireEsModule('connect-redis');
    const client = await createClient({ url: `redis://${at.host}:${at.port}/${at.db}` }).connect();
    const store = new RedisStore({ client, prefix: 'fw:session:' });
    await store.set('one', { cookie: { originalMaxAge: 60000 }, name: 'ann' });
    same((await store.get('one')).name, 'ann');
    await store.destroy('one');
    assert.ok(!(await store.get('one')));
    await client.close();
  },
  'keyv: a shared cache with namespaces and expiry': async () => {
    const { Keyv } = require('keyv');
    const { default: KeyvRedis } = require('@keyv/redis');
    const open = ({ host, port, db }, namespace) => new Keyv({ store: new KeyvRedis(`redis://${host}:${port}/${db}`), namespace });
    const [writer, reader, unrelated] = [open(at, 'pages'), open(other, 'pages'), open(at, 'users')];
    const entries = Array.from({ length: 20 }, (_, n) => ({ key: `page${n}`, value: { n } }));
    const keys = entries.map(({ key }) => key);
    await writer.setMany(entries);
    await unrelated.set('page0', 'kept');
    same(await reader.getMany(keys), entries.map(({ value }) => value));
    same(await writer.set('short', 1, 50), true);
    await until(async () => !(await reader.has('short')), 60);
    const listed = [];
    for await (const [key] of reader.iterator()) listed.push(key);
    same(listed.sort(), [...keys].sort());
    await writer.clear();
    same(await reader.hasMany(keys), keys.map(() => false));
    same(await unrelated.get('page0'), 'kept');
    await Promise.all([writer, reader, unrelated].map((cache) => cache.disconnect()));
  },
  'socket.io: a message for the clients of all servers': async () => {
    const http = require('http');
    const Redis = require('ioredis');
    const { Server } = require('socket.io');
    const { createAdapter } = require('@socket.io/redis-adapter');
    const { io } = require('socket.io-client');
    const connections = [at, at, other, other].map((options) => new Redis(options));
    const servers = await Promise.all([0, 2].map(async (first) => {
      const server = http.createServer();
      const sockets = new Server(server, { adapter: createAdapter(connections[first], connections[first + 1]) });
      await new Promise((resolve) => { server.listen(0, '127.0.0.1', resolve); });
      return { sockets, port: server.address().port };
    }));
    const clients = servers.map(({ port }) => io(`http://127.0.0.1:${port}`));
    const heard = clients.map((client) => new Promise((resolve) => { client.on('news', resolve); }));
    await Promise.all(clients.map((client) => new Promise((resolve) => { client.on('connect', resolve); })));
    await until(async () => (await servers[0].sockets.serverCount?.()) !== 1);
    servers[0].sockets.emit('news', 'hello');
    same(await Promise.all(heard), ['hello', 'hello']);
    clients.forEach((client) => client.disconnect());
    await Promise.all(servers.map(({ sockets }) => sockets.close()));
    connections.forEach((connection) => connection.disconnect());
  },
});
