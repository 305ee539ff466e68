// @ts-check
// Cases in which the Keys view could write what the user did not mean, or show what is not so.
'use strict';
const assert = require('node:assert');
const { openPage, see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { edit, fail, fieldOf, fill, finish, press, seeNames, showKey, visit, writeSurely } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

/** @param {Page} page @param {Redis} redis */
async function unmeantWrites(page, redis) {
  await test('going back closes a dialog, unless something was typed, and then it names its key', async () => {
    await Promise.all(['first', 'second'].map((key) => redis.hset(key, 'name', 'Ada')));
    await showKey(page, 'first');
    await showKey(page, 'second');
    await press(page, 'Delete field name');
    await page.goBack();
    await see(page, '#key-name', 'first');
    assert.strictEqual(await page.locator('dialog').count(), 0);
    await edit(page, 'Edit field name', {}, 'Cancel');
    await press(page, 'Edit field name');
    await fill(page, { Value: 'Grace' });
    await page.goForward();
    await see(page, '#key-name', 'second');
    await see(page, 'dialog h2', 'Edit field name of first');
    await finish(page, 'Save');
    assert.deepStrictEqual([await redis.hget('first', 'name'), await redis.hget('second', 'name')], ['Grace', 'Ada']);
  });

  await test('a member of a set is not merged into another', async () => {
    await redis.sadd('colors', 'red', 'green');
    await showKey(page, 'colors');
    await edit(page, 'Edit member red', {}, 'Save');
    await press(page, 'Edit member red');
    await fill(page, { Member: 'green' });
    await fail(page, 'Save', 'exists already');
    assert.strictEqual(await redis.scard('colors'), 2);
    await redis.srem('colors', 'red');
    await fill(page, { Member: 'blue' });
    await fail(page, 'Save', 'no longer exists');
    await finish(page, 'Cancel');
    assert.deepStrictEqual(await redis.smembers('colors'), ['green']);
  });

  await test('saving an unchanged time to live does not postpone the expiry', async () => {
    await redis.set('lease', 'mine', 'EX', 5000);
    const before = await redis.pexpiretime('lease');
    await showKey(page, 'lease');
    await press(page, 'Set expiry');
    assert(Number(await fieldOf(page, 'Time to live').inputValue()) > 4000);
    await finish(page, 'Save');
    assert.strictEqual(await redis.pexpiretime('lease'), before);
  });
}

/** @param {Page} page @param {Redis} redis */
async function untruths(page, redis) {
  await test('the results of a search in a sorted set are in the order that the view names', async () => {
    await redis.zadd('scores', 'inf', 'a1', '-inf', 'a2', 10, 'a3', 9, 'a4', 'inf', 'a5', 0, 'b');
    await showKey(page, 'scores');
    await page.getByLabel('Order', { exact: true }).selectOption('Highest first');
    await page.getByLabel('Find members').fill('a');
    await press(page, 'Find');
    await see(page, '#key .pager', /^5 of 6 members$/);
    assert.deepStrictEqual(await page.locator('.elements .data').allTextContents(), ['a5', 'a1', 'a3', 'a4', 'a2']);
  });

  await test("a command's error does not mention the script that guards it", async () => {
    await showKey(page, 'scores');
    await press(page, 'Edit member a3');
    await fill(page, { Score: '1e999' });
    await fail(page, 'Save', /not a valid float$/);
    await finish(page, 'Cancel');
  });

  await test('an ID that is too large for a time is not shown as a rounded one', async () => {
    await redis.xadd('log', '18446744073709551615-1', 'a', 'b');
    await showKey(page, 'log');
    await seeRow(page, '.elements', /^18446744073709551615-1\|/);
  });

  await test('the counts of the tree follow a deletion, even if its search is not repeated', async () => {
    await redis.mset('tree:a:1', '', 'tree:b:1', '', 'tree:b:2', '');
    await visit(page, 'match=tree:&view=tree&key=tree:a:1');
    await seeNames(page, ['tree:a:', '1', 'tree:b:']);
    // Requests stay unanswered, as if the search were too costly to repeat.
    await page.route('**/kvs/?*', () => {});
    await edit(page, 'Delete key', {}, 'Delete');
    await seeNames(page, ['tree:b:']);
    await see(page, '#key-list .tally', '2 keys');
  });
}

/** @param {Cluster} cluster @param {Page} page on node 3 */
async function lostToDeletion(cluster, page) {
  const [majority, isolated] = [cluster.redis(1), cluster.redis(3)];

  await test('a write that lost to a deletion is repeated without a false warning', async () => {
    await writeSurely(isolated, 'SET', 'draft', 'old');
    await majority.call('QUARTET', 'FAULT', 'ISOLATE', 3);
    await isolated.call('SET@eventual', 'draft', 'lost');
    await writeSurely(majority, 'DEL', 'draft');
    await visit(page, 'match=draft&key=draft');
    await majority.call('QUARTET', 'FAULT', 'HEAL');
    await see(page, '#key-verdict', '1 lost write');
    await see(page, '#key-state', 'No such key');
    await press(page, 'Repeat');
    await finish(page, 'Repeat');
    assert.strictEqual(await majority.get('draft'), 'lost');
  });
}

/** @param {Cluster} cluster @param {Browser} browser */
async function keySurprises(cluster, browser) {
  const page = await openPage(browser, `${cluster.url(3)}#/keys`);
  await unmeantWrites(page, cluster.redis(1));
  await lostToDeletion(cluster, page);
  await untruths(page, cluster.redis(1));
  assert.deepStrictEqual(page.problems, []);
}

module.exports = { keySurprises };
