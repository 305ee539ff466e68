// ioredis over TLS, as a plain and as a cluster client. tls_cluster.py describes the users.
'use strict';
const fs = require('node:fs');
const Redis = require('ioredis');
const { same, refused, nodes, run } = require('./expect.js');

const file = (name) => fs.readFileSync(`${process.env.TLS_DIRECTORY}/${name}`);
const ca = file('ca.crt');
const logins = {
  shop: { username: 'shop', password: process.env.SHOP_PASSWORD, tls: { ca } },
  robot: { tls: { ca, cert: file('robot.crt'), key: file('robot.key') } },
};

const useOwnKeys = async (client, user, name) => {
  same(await client.acl('WHOAMI'), user);
  const keys = Array.from({ length: 30 }, (_, i) => `${user}:${name}:${i}`);
  same(await Promise.all(keys.map((key) => client.set(key, key))), keys.map(() => 'OK'));
  same(await Promise.all(keys.map((key) => client.get(key))), keys);
  await refused('NOPERM', client.get('other'));
};

const plain = (user) => useOwnKeys(new Redis({ ...nodes[2], ...logins[user] }), user, 'io');

const cluster = async (user) => {
  const client = new Redis.Cluster([nodes[1]], { redisOptions: logins[user], slotsRefreshTimeout: 60_000 });
  await useOwnKeys(client, user, 'ioc');
  for (const node of client.nodes()) same(await node.acl('WHOAMI'), user);
};

run({
  'a password': () => plain('shop'),
  'a certificate': () => plain('robot'),
  'a cluster client with a password': () => cluster('shop'),
  'a cluster client with a certificate': () => cluster('robot'),
});
