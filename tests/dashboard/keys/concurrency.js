// @ts-check
// Changes by other clients, and responses that get lost.
'use strict';
const assert = require('node:assert');
const { see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { insist } = require('./races.js');
const { fail, fieldOf, fill, finish, press, showKey, visit } = require('./steps.js');

/** @import { Page, Redis } from './steps.js' */

/** The suite `keyRaces` of soak.js does this for every kind of edit. @param {Page} page @param {Redis} redis */
async function concurrency(page, redis) {
  await test('only a button of its own overwrites a concurrent change', async () => {
    await redis.zadd('race:scores', 1, 'm');
    await showKey(page, 'race:scores');
    await press(page, 'Edit member m');
    await fill(page, { Score: '3' });
    await redis.zadd('race:scores', 2, 'm');
    await insist(page);
    await see(page, 'dialog .viewer', '2');
    assert.strictEqual(await redis.zscore('race:scores', 'm'), '2');
    await finish(page, 'Overwrite');
    assert.strictEqual(await redis.zscore('race:scores', 'm'), '3');
  });

  await test('a list that has moved loses no other element', async () => {
    await redis.rpush('race:queue', 'a', 'b', 'c', 'd');
    await showKey(page, 'race:queue');
    await press(page, 'Delete element 1');
    await redis.lpop('race:queue');
    await fail(page, 'Delete', 'The list has moved');
    await fail(page, 'Delete', 'The list has moved');
    assert.deepStrictEqual(await redis.lrange('race:queue', 0, -1), ['b', 'c', 'd']);
    await finish(page, 'Cancel');
  });

  await test('adding a field does not create an expired hash again', async () => {
    await redis.hset('race:session', 'f', 'v');
    await showKey(page, 'race:session');
    await press(page, 'Add field');
    await redis.pexpireat('race:session', 1);
    await fail(page, 'Add', 'no longer exists');
    assert.strictEqual(await redis.exists('race:session'), 0);
    await finish(page, 'Cancel');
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
    await fail(page, 'Save', /It is now:Expires in 8\d min/);
    assert(await redis.ttl('race:set') > 0);
    await finish(page, 'Cancel');
    await press(page, 'Delete key');
    await redis.sadd('race:set', 'new');
    await fail(page, 'Delete', 'changed the key, so nothing was written');
    assert.strictEqual(await redis.exists('race:set'), 1);
    await finish(page, 'Delete anyway');
    assert.strictEqual(await redis.exists('race:set'), 0);
  });

  await test('a changed key is shown as it is now before it can be deleted anyway', async () => {
    await redis.hset('race:doomed', 'a', '1');
    await showKey(page, 'race:doomed');
    await press(page, 'Delete key');
    await redis.hset('race:doomed', 'a', '9');
    await fail(page, 'Delete', 'It is now this hash');
    await seeRow(page, 'dialog', /^a\|9$/);
    await redis.multi().del('race:doomed').rpush('race:doomed', ...'abcdefghijkl').exec();
    await fail(page, 'Delete anyway', /again.*It is now this list.*Showing 10 of 12 elements/);
    await see(page, 'dialog p', 'deletes the whole list');
    await redis.del('race:doomed');
    await redis.call('JSON.SET', 'race:doomed', '$', '{"a":1}');
    await fail(page, 'Delete', 'It is now this JSON:{"a":1}');
    await redis.set('race:doomed', 'busy');
    await fail(page, 'Delete anyway', 'It is now this string:busy');
    await redis.set('race:doomed', 'busier');
    await finish(page, 'Delete whatever it holds');
    assert.strictEqual(await redis.exists('race:doomed'), 0);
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
