// Runs empty jobs through one BullMQ queue: node bullmq_jobs.js SECONDS WAITING DATABASE PORT...
//
// Each producer adds a job and waits until a worker has completed it. There are twice as many
// producers as the workers have slots, so the workers stay busy and the queue stays short.
// With WAITING jobs in the queue, which later runs share, any completed job lets a producer continue.
// Prints `begin` and `end` around the measured time, and then the results as JSON.
'use strict';
const { setTimeout: sleep } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');

const WORKERS = 3;
const CONCURRENCY = 16;
const PRODUCERS = 2 * WORKERS * CONCURRENCY;
const BULK = 1000;
const DRAIN_MS = 30_000;

async function main(seconds, waiting, db, ...ports) {
  const name = waiting ? 'backlog' : `bench-${process.pid}-${Date.now()}`;
  const times = [];
  const errors = {};
  const pending = new Map();
  let phase = 'warm-up';
  let jobs = 0;

  const count = (kind) => { errors[kind] = (errors[kind] || 0) + 1; };
  const failed = (error) => count(error.message.split(' ')[0]);
  const connection = (index) => (
    { host: '127.0.0.1', port: ports[index % ports.length], db, maxRetriesPerRequest: null }
  );
  const queues = [];
  const workers = [];
  for (let index = 0; index < WORKERS; index += 1) {
    queues.push(new Queue(name, { connection: connection(WORKERS + index) }).on('error', failed));
  }
  const data = (id) => ({ id, text: 'x'.repeat(100) });
  for (let missing = waiting - await queues[0].getWaitingCount(); missing > 0; missing -= BULK) {
    const job = { name: 'job', data: data(-1), opts: { removeOnComplete: true } };
    await queues[0].addBulk(Array(Math.min(missing, BULK)).fill(job));
  }
  for (let index = 0; index < WORKERS; index += 1) {
    const options = { connection: connection(index), concurrency: CONCURRENCY };
    const worker = new Worker(name, async () => {}, options);
    worker.on('error', failed).on('failed', (_, error) => failed(error));
    worker.on('completed', (job) => {
      const id = waiting ? pending.keys().next().value : job.data.id;
      pending.get(id)?.();
      pending.delete(id);
    });
    workers.push(worker);
  }
  await Promise.all([...queues, ...workers].map((client) => client.waitUntilReady()));

  async function produce(queue) {
    while (phase !== 'drain') {
      const id = jobs++;
      const begun = performance.now();
      const completed = new Promise((resolve) => { pending.set(id, resolve); });
      try {
        await queue.add('job', data(id), { removeOnComplete: true });
        await completed;
        if (phase === 'measure') times.push((performance.now() - begun) / 1000);
      } catch (error) {
        failed(error);
      }
      pending.delete(id);
    }
  }

  const producers = Array.from({ length: PRODUCERS }, (_, n) => produce(queues[n % WORKERS]));
  await sleep(1000 * Math.min(seconds, 1));
  phase = 'measure';
  console.log('begin');
  const begun = performance.now();
  await sleep(1000 * seconds);
  phase = 'drain';
  const measured = (performance.now() - begun) / 1000;
  console.log('end');
  await Promise.race([Promise.all(producers), sleep(DRAIN_MS)]);
  pending.forEach(() => count('not completed'));
  await Promise.all(workers.map((worker) => worker.close()));
  const results = JSON.stringify({ seconds: measured, times_s: times, errors });
  process.stdout.write(`${results}\n`, () => process.exit(0));
}

main(...process.argv.slice(2).map(Number));
