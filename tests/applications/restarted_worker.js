// Kills the idle worker of each Node.js queue, starts a new one, and enqueues jobs: every job must run once.
// The queues block for longer than the test takes, so a timeout cannot hide a pop that outlives its worker.
// Workers connect to the first address, producers to the second. DATABASE names the database.
'use strict';
const { fork } = require('node:child_process');
const { once } = require('node:events');
const { setTimeout: pause } = require('node:timers/promises');
const { isDeepStrictEqual } = require('node:util');
const Redis = require('ioredis');
const { assert, same, nodes, run } = require('../clients/expect.js');

const BLOCK_S = 120;
const LIMIT_MS = 15000;
const JOBS = [1, 2, 3, 4, 5];
const [workerAt, producerAt] = nodes.map((node) => ({ ...node, db: Number(process.env.DATABASE) }));
const server = new Redis(workerAt);

// `producer` returns the function that enqueues a job. `work` starts a worker that passes each job's data to `job`.
// `busy` are keys that exist while the worker still has something to do, so that its pop would return at once.
const queues = {
  bullmq: {
    busy: ['bull:restart-bullmq:active', 'bull:restart-bullmq:marker'],
    producer() {
      const queue = new (require('bullmq').Queue)('restart-bullmq', { connection: producerAt });
      return (n) => queue.add('job', { n });
    },
    work: (job) => new (require('bullmq').Worker)('restart-bullmq', job, { connection: { ...workerAt, maxRetriesPerRequest: null }, drainDelay: BLOCK_S }),
  },
  bull: {
    busy: ['bull:restart-bull:active'],
    producer() {
      const queue = new (require('bull'))('restart-bull', { redis: producerAt });
      return (n) => queue.add({ n });
    },
    work: (job) => new (require('bull'))('restart-bull', { redis: workerAt, settings: { drainDelay: BLOCK_S } }).process(job),
  },
  'bee-queue': {
    busy: ['bq:restart-bee:active'],
    producer() {
      const queue = new (require('bee-queue'))('restart-bee', { redis: producerAt, isWorker: false, getEvents: false });
      return (n) => queue.createJob({ n }).save();
    },
    work: (job) => new (require('bee-queue'))('restart-bee', { redis: workerAt }).process(job),
  },
};

// Waits for a condition, and returns whether it came true.
async function until(condition) {
  for (const end = Date.now() + LIMIT_MS; Date.now() < end; await pause(20)) if (await condition()) return true;
  return false;
}

const clients = async (kind) => Number((await server.info('clients')).match(`${kind}_clients:(\\d+)`)[1]);

// Runs a worker in its own process until `use` returns, and kills it. `use` gets the condition that the worker is blocked.
async function withWorker(name, use) {
  const before = await clients('blocked');
  const worker = fork(__filename, process.argv.slice(2), { env: { ...process.env, WORKER: name } });
  const ended = once(worker, 'exit');
  try {
    await use(async () => (await clients('blocked')) > before);
  } finally {
    worker.kill('SIGKILL');
    await ended;
  }
}

async function restart(name) {
  const done = async () => (await server.lrange(`restart:done:${name}`, 0, -1)).map(Number).sort();
  // Job 0 may run again: its worker can be killed before it acknowledges the job.
  const jobsDone = async () => (await done()).filter((n) => n !== 0);
  const enqueue = queues[name].producer();
  await enqueue(0);
  const [blocked, connected] = [await clients('blocked'), await clients('connected')];
  await withWorker(name, async (isBlocked) => {
    const isIdle = async () => (await done()).length > 0 && !(await server.exists(queues[name].busy)) && isBlocked();
    assert.ok(await until(isIdle), 'the first worker did not become idle');
  });
  const isReleased = await until(async () => (await clients('blocked')) <= blocked && (await clients('connected')) <= connected);
  await withWorker(name, async (isBlocked) => {
    assert.ok(await until(isBlocked), 'the second worker did not become idle');
    for (const n of JOBS) await enqueue(n);
    await until(async () => isDeepStrictEqual(await jobsDone(), JOBS));
    same(await jobsDone(), JOBS);
  });
  assert.ok(isReleased, 'the server kept the connections of the first worker');
  await until(async () => (await clients('blocked')) <= blocked);
}

const name = process.env.WORKER;
if (name) {
  queues[name].work(async (job) => { await server.rpush(`restart:done:${name}`, job.data.n); });
} else {
  run(Object.fromEntries(Object.keys(queues).map((queue) => [`${queue}: every job runs after a restart of the idle worker`, () => restart(queue)])));
}
