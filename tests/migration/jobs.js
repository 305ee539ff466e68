// A BullMQ producer or worker for queues.py. It logs each job, and stops gracefully on SIGTERM.
'use strict';
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');

const { hostname: host, port, password } = new URL(process.env.REDIS_URL);
const connection = { host, port, password, family: 4, tls: process.env.CA && { ca: fs.readFileSync(process.env.CA) } };
const log = (event, name) => fs.appendFileSync(`${process.env.JOBS}/bullmq.jobs`, `${event} ${name}\n`);

async function produce() {
  const queue = new Queue('moved', { connection });
  let runs = true;
  process.on('SIGTERM', () => { runs = false; });
  for (let number = 0; runs; number++) {
    const name = `${process.pid}:${number}`;
    await queue.add(name, {}, { delay: number % 5 ? 0 : 3000 }).then(() => log('added', name), (error) => {
      if (!error.message.includes('NOREPLICAS')) throw error;
    });
    await sleep(10);
  }
  await queue.close();
}

function work() {
  const worker = new Worker('moved', (job) => sleep(20).then(() => log('done', job.name)), { connection, concurrency: 4 });
  process.on('SIGTERM', () => worker.close());
}

({ produce, work })[process.argv[2]]();
