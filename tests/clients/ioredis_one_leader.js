// Connects to a node, kills it, and writes through the same client. The arguments are its host, port and process ID.
'use strict';
const { setTimeout: sleep } = require('node:timers/promises');
const Redis = require('ioredis');

const [host, port, pid] = process.argv.slice(2);
const cluster = new Redis.Cluster([{ host, port: Number(port) }]);
cluster.on('error', () => {});

(async () => {
  await cluster.set('node', 'before');
  process.kill(Number(pid), 'SIGKILL');
  while (!(await cluster.set('node', 'after').catch(() => false))) await sleep(100);
  process.exit(0);
})();
