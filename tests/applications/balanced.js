// BullMQ behind a load balancer. The arguments are the standalone addresses of the nodes.
'use strict';
const { Queue, Worker } = require('bullmq');
const { same, nodes, run } = require('../clients/expect.js');

const options = ({ host, port }) => ({ connection: { host, port, db: Number(process.env.DATABASE) } });

run({
  'bullmq: a queue counts the workers at other nodes': async () => {
    const queue = new Queue('counted', options(nodes[0]));
    const workers = nodes.slice(1).map((node) => new Worker('counted', async () => {}, options(node)));
    await Promise.all(workers.map((worker) => worker.waitUntilReady()));
    const count = await queue.getWorkersCount();
    await Promise.all([queue, ...workers].map((each) => each.close()));
    same(count, workers.length);
  },
});
