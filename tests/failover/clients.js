// The Node.js clients of run.py: ioredis, BullMQ and the Quartet package. The arguments are the client and the addresses.
const { setTimeout: sleep } = require('node:timers/promises');
const { Cluster, Redis } = require('ioredis');

const PAUSE_MS = 200;
const KEYS = 8;
const { MODE, TIMEOUTS } = process.env;
const [kind, ...addresses] = process.argv.slice(2);
const NAME = `node-${kind}-${MODE}`;
const nodes = addresses.map((address) => ({ host: address.split(':')[0], port: Number(address.split(':')[1]) }));
const report = (error) => console.error(String(error));

function connect(options = {}) {
  const client =
    MODE === 'sentinel'
      ? new Redis({ sentinels: [...nodes], name: 'mymaster', ...options })
      : new Cluster([...nodes], { redisOptions: options });
  return client.on('error', report);
}

async function repeat(what, step, pauseMs = PAUSE_MS) {
  for (let number = 0; ; number++) {
    try {
      if (await step(`${NAME}:${what}:${number % KEYS}`, number)) console.log(`ok ${what}`);
    } catch (error) {
      report(`${what}: ${error}`);
    }
    await sleep(pauseMs);
  }
}

const timeouts = (socketTimeout) => (TIMEOUTS ? { socketTimeout, sentinelCommandTimeout: 1000, connectTimeout: 2000 } : {});

async function ioredis() {
  const client = connect(timeouts(2000));
  repeat('incr', (key) => client.incr(key));
  if (MODE === 'cluster') return;
  await connect()
    .on('message', () => console.log('ok message'))
    .subscribe(NAME);
  repeat('publish', () => client.publish(NAME, 'news'));
}

function bullmq() {
  const { Queue, Worker } = require('bullmq');
  const run = async ({ data }) => console.log(`done ${data.number}\nok job`);
  // The worker blocks for five seconds at a time.
  const connection = connect({ maxRetriesPerRequest: null, ...timeouts(6000) });
  new Worker(`{${NAME}}`, run, { connection, concurrency: 2 }).on('error', report);
  const queue = new Queue(`{${NAME}}`, { connection: connect(timeouts(2000)) }).on('error', report);
  repeat('add', async (_, number) => {
    await queue.add('job', { number }, { removeOnComplete: true });
    console.log(`acknowledged ${number}`);
  });
}

function quartet() {
  const { Quartet } = require('quartet-client');
  const db = new Quartet(connect());
  const watch = db.watch(`${NAME}:linearizable:`);
  repeat('linearizable', (key) => db.incr(key));
  repeat('causal', (key) => db.at('causal').incr(key));
  repeat('pipeline', (key) => db.multi().incr(key).get(key).exec());
  repeat('push', () => db.rpush(NAME, 'job'));
  repeat('pop', () => db.blpop(NAME, 0), 10);
  repeat('watch', async () => (await watch.next()).value.kind === 'change', 0);
  repeat('lock', (key, number) => db.lock(`${key}:${number}`, () => true));
}

({ ioredis, bullmq, quartet })[kind]();
