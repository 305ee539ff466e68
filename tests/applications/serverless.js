// Upstash's clients for Node.js, unchanged. The arguments are the HTTP addresses of the nodes.
'use strict';
const { Ratelimit } = require('@upstash/ratelimit');
const { Redis } = require('@upstash/redis');
const { assert, same, nodes, run } = require('../clients/expect.js');

const url = ({ host, port }) => `http://${host}:${port}/redis/db/${process.env.DATABASE}`;
const clients = nodes.map((node) => new Redis({ url: url(node), token: 'unused', enableTelemetry: false }));
const [redis, other] = clients;

const admitsFiveOfNine = (prefix, limiter) => async () => {
  const limits = clients.map((client) => new Ratelimit({ redis: client, limiter, prefix, timeout: 60_000 }));
  const results = await Promise.all(Array.from({ length: 9 }, (_, index) => limits[index % limits.length].limit('user')));
  same(results.filter(({ success }) => success).length, 5);
};

run({
  '@upstash/redis: data types and errors': async () => {
    same(await redis.set('up:user', { name: 'Zoë' }, { ex: 1000 }), 'OK');
    same(await other.get('up:user'), { name: 'Zoë' });
    await Promise.all([redis.hset('up:cart', { apples: 2, state: 'OK' }), redis.zadd('up:rank', { score: 1.5, member: 'a' })]);
    same(await other.hgetall('up:cart'), { apples: 2, state: 'OK' });
    same(await other.zrange('up:rank', 0, -1, { withScores: true }), ['a', 1.5]);
    same([await other.type('up:cart'), await other.get('up:none')], ['hash', null]);
    await assert.rejects(redis.incr('up:cart'), /WRONGTYPE/);
  },
  '@upstash/redis: pipelines, transactions and scripts': async () => {
    same(await redis.pipeline().set('up:a', 1).incr('up:a').mget('up:a', 'up:b').exec(), ['OK', 2, [2, null]]);
    same(await other.multi().decr('up:a').incr('up:b').exec(), [1, 1]);
    same(await redis.createScript('return redis.call("INCRBY", KEYS[1], ARGV[1])').exec(['up:b'], ['4']), 5);
  },
  '@upstash/redis: documents': async () => {
    same(await redis.json.set('up:document', '$', { name: 'Zoë', visits: 1, tags: [] }), 'OK');
    same(await other.json.numincrby('up:document', '$.visits', 2), [3]);
    same(await other.json.arrappend('up:document', '$.tags', { id: 1 }), [1]);
    same(await other.json.type('up:document', '$.tags'), ['array']);
    same(await redis.json.get('up:document'), { name: 'Zoë', visits: 3, tags: [{ id: 1 }] });
    same(await redis.json.mget(['up:document', 'up:none'], '$.name'), [['Zoë'], null]);
  },
  '@upstash/ratelimit: fixed window': admitsFiveOfNine('fixed', Ratelimit.fixedWindow(5, '3650 d')),
  '@upstash/ratelimit: sliding window': admitsFiveOfNine('sliding', Ratelimit.slidingWindow(5, '3650 d')),
  '@upstash/ratelimit: token bucket': admitsFiveOfNine('bucket', Ratelimit.tokenBucket(5, '1 d', 5)),
});
