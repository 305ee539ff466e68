// @ts-check
// The data of a small shop, with a key of each type, for looking at the Keys view.
'use strict';
const { raw, times } = require('./steps.js');

/** @import { Redis } from './steps.js' */

/** @param {Redis} redis */
async function fillShop(redis) {
  await Promise.all(times(12, (index) => redis.hset(`user:${index + 1}`, {
    name: 'Ada Lovelace', email: 'ada@example.com', plan: 'pro', visits: 128 + index,
    settings: '{"theme":"dark","languages":["en","fr"],"newsletter":false}', address: '12 St James\'s Square\nLondon',
  })));
  await Promise.all(times(240, (index) => redis.set(`session:${(index * 2654435761).toString(16)}`, 'x', 'EX', 3600)));
  await redis.set('cache:page:home', JSON.stringify({ title: 'Tea House', items: [{ id: 1, price: 9.5, sale: null }] }), 'EX', 7000);
  await redis.set('cache:avatar:7', Buffer.concat([raw('\x89PNG\r\n\x1a\n'), Buffer.from(times(200, (index) => index * 37))]));
  await redis.rpush('queue:mail', ...times(130, (index) => `{"to":"user${index}@example.com","template":"welcome"}`));
  await redis.sadd('tags', 'green', 'black', 'oolong', 'white');
  await redis.zadd('leaderboard', 1520.5, 'ada', 1200, 'grace', 980, 'alan');
  await Promise.all(times(4, (index) => redis.xadd('orders', '*', 'user', index + 1, 'item', 'green tea', 'total', 9.5)));
  await redis.xgroup('CREATE', 'orders', 'billing', '0');
  await redis.xgroup('CREATE', 'orders', 'shipping', '0');
  await redis.xreadgroup('GROUP', 'billing', 'worker-1', 'COUNT', 2, 'STREAMS', 'orders', '>');
  await redis.call('JSON.SET', 'cart:7', '$', '{"note":"","total":11,"items":[{"name":"apple","price":2},{"name":"tea","price":9}]}');
}

module.exports = { fillShop };
