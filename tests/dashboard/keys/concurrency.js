// @ts-check
// Changes by other clients, and responses that get lost.
'use strict';
const assert = require('node:assert');
const { see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { fail, fieldOf, fill, finish, press, showKey, visit } = require('./steps.js');

/** @import { Page, Redis } from './steps.js' */

/**
 * Each case has the commands that create the key, that change it while the dialog is open, and that
 * read the result. `kept` is the result after the first attempt, and `forced` after the second.
 */
const RACES = [
  { create: 'SET K old', open: 'Edit', type: { Value: 'mine' }, change: 'SET K theirs', read: 'GET K', kept: 'theirs', forced: 'mine' },
  { create: 'HSET K f old', open: 'Edit field f', type: { Value: 'mine' }, change: 'HSET K f theirs', read: 'HVALS K', kept: 'theirs', forced: 'mine' },
  { create: 'HSET K f old', open: 'Delete field f', change: 'HSET K f theirs', read: 'HVALS K', kept: 'theirs', forced: '' },
  { create: 'RPUSH K old', open: 'Delete element 0', change: 'LPUSH K theirs', read: 'LRANGE K 0 -1', kept: 'theirs,old', forced: 'old' },
  { create: 'ZADD K 1 m', open: 'Edit member m', type: { Score: '3' }, change: 'ZADD K 2 m', read: 'ZSCORE K m', kept: '2', forced: '3' },
  { create: 'JSON.SET K $ [1]', open: 'Edit', type: { JSON: '[3]' }, change: 'JSON.SET K $ [2]', read: 'JSON.GET K', kept: '[2]', forced: '[3]' },
];

/** @param {Page} page @param {Redis} redis */
async function concurrency(page, redis) {
  await test('an edit does not replace a concurrent change unless it is confirmed', async () => {
    for (const [index, { create, open, type = {}, change, read, kept, forced }] of RACES.entries()) {
      /** @param {string} line */
      const run = async (line) => {
        const [name, ...words] = line.replace('K', `race:${index}`).split(' ');
        return String(await redis.call(name, ...words));
      };
      const label = open.startsWith('Edit') ? 'Save' : 'Delete';
      await run(create);
      await showKey(page, `race:${index}`);
      await press(page, open);
      await fill(page, type);
      await run(change);
      await fail(page, label, 'Another client has changed it');
      await see(page, 'dialog .viewer', /theirs|2/);
      assert.strictEqual(await run(read), kept, open);
      await finish(page, label);
      assert.strictEqual(await run(read), forced, open);
    }
  });

  await test('an edit does not bring back what was deleted, and keeps what was typed', async () => {
    await redis.sadd('race:set', 'old', 'other');
    await showKey(page, 'race:set');
    await press(page, 'Edit member old');
    await fill(page, { Member: 'mine' });
    await redis.srem('race:set', 'old');
    await fail(page, 'Save', 'no longer exists');
    assert.strictEqual(await fieldOf(page, 'Member').inputValue(), 'mine');
    assert.deepStrictEqual(await redis.smembers('race:set'), ['other']);
    await finish(page, 'Cancel');
  });

  await test('a changed expiry is not replaced, nor a changed key deleted, without a second question', async () => {
    await press(page, 'Set expiry');
    await redis.expire('race:set', 5000);
    await fail(page, 'Save', /The key now expires in 8\d min/);
    assert(await redis.ttl('race:set') > 0);
    await finish(page, 'Cancel');
    await press(page, 'Delete key');
    await redis.sadd('race:set', 'new');
    await fail(page, 'Delete', 'it was not deleted');
    assert.strictEqual(await redis.exists('race:set'), 1);
    await finish(page, 'Delete anyway');
    assert.strictEqual(await redis.exists('race:set'), 0);
  });

  await test('an edit whose response is lost applies once when it is tried again', async () => {
    await redis.rpush('race:list', 'first');
    await showKey(page, 'race:list');
    await press(page, 'Add element');
    await fill(page, { Value: 'once' });
    await page.route('**/redis/db/0', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await fail(page, 'Add', 'may have been applied');
    await finish(page, 'Add');
    assert.deepStrictEqual(await redis.lrange('race:list', 0, -1), ['first', 'once']);
  });

  await test('the view follows a key that is created, changed and replaced, without its poll', async () => {
    // While the watch works, the poll has a long interval.
    await page.evaluate('{ const set = setTimeout; setTimeout = (act, ms) => (ms < 10_000 ? set(act, ms) : 0); } 0');
    await visit(page, 'key=live');
    await see(page, '#key-state', 'No such key');
    await see(page, '#key-level', 'Live');
    await redis.hset('live', 'f', 'one');
    await seeRow(page, '.elements', /^f\|one\|/);
    await redis.hset('live', 'f', 'two');
    await redis.set('live', 'three');
    await see(page, '#key .viewer', 'three');
    await page.reload();
  });
}

module.exports = { concurrency };
