// A queue through ioredis in Sentinel mode. It pauses halfway, while sentinel.py kills its node.
'use strict';

const { once } = require('node:events');
const { setTimeout } = require('node:timers/promises');
const Redis = require('ioredis');

async function main() {
  const [jobs, ...addresses] = process.argv.slice(2);
  const sentinels = addresses.map((address) => ({ host: address.split(':')[0], port: Number(address.split(':')[1]) }));
  const queue = new Redis({ sentinels, name: 'mymaster', db: 1, failoverDetector: true });
  // It reports each failed attempt to reconnect.
  queue.on('error', () => {});
  for (let job = 0; job < Number(jobs); job++) {
    if (job === Number(jobs) / 2) {
      console.log('halfway');
      await once(process.stdin, 'data');
    }
    for (let isDone = false; !isDone; ) {
      try {
        await queue.rpush('node:waiting', job);
        await queue.blmove('node:waiting', 'node:taken', 'LEFT', 'RIGHT', 90);
        isDone = true;
      } catch {
        await setTimeout(50);
      }
    }
  }
  queue.disconnect();
  console.log('done');
}

main();
