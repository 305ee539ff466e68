// @ts-check
// A suite of soak.js: every kind of edit meets a concurrent change, a deletion, an expiry and a
// repeated key press, and changes nothing that the page has not shown.
/* global document */
'use strict';
const assert = require('node:assert');
const { setTimeout: sleep } = require('node:timers/promises');
const { openPage, see } = require('../browser.js');
const { test } = require('../report.js');
const { fill, finish, press, runLines, showKey } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

const READS = {
  string: 'GET K',
  hash: 'HGETALL K',
  list: 'LRANGE K 0 -1',
  set: 'SORT_RO K ALPHA',
  zset: 'ZRANGE K 0 -1 WITHSCORES',
  stream: 'XRANGE K - +',
  'ReJSON-RL': 'JSON.GET K',
};

/**
 * `change` is what another client does while the dialog is open. `once` is the content after the
 * undisturbed edit. `overridden` is that after the change and the separate button, if there is one.
 * An edit that `merges` does not conflict with the change, and has that result.
 * @type {{ create: string, open: string, type?: Record<string, string>, change: string, once: string, overridden?: string, merges?: string }[]}
 */
const EDITS = [
  { create: 'SET K old', open: 'Edit', type: { Value: 'mine' }, change: 'SET K theirs', once: 'mine', overridden: 'mine' },
  { create: 'JSON.SET K $ [1]', open: 'Edit', type: { JSON: '[3]' }, change: 'JSON.SET K $ [2]', once: '[3]', overridden: '[3]' },
  { create: 'HSET K f old', open: 'Edit field f', type: { Value: 'mine' }, change: 'HSET K f theirs', once: 'f,mine', overridden: 'f,mine' },
  { create: 'HSET K f old g 1', open: 'Delete field f', change: 'HSET K f theirs', once: 'g,1', overridden: 'g,1' },
  { create: 'HSET K f 1', open: 'Add field', type: { Field: 'g', Value: 'mine' }, change: 'HSET K g theirs', once: 'f,1,g,mine' },
  { create: 'RPUSH K a b c d', open: 'Delete element 1', change: 'LPOP K', once: 'a,c,d' },
  { create: 'RPUSH K a b c d', open: 'Edit element 1', type: { Value: 'mine' }, change: 'LPUSH K z', once: 'a,mine,c,d' },
  { create: 'RPUSH K a b b c', open: 'Edit element 1', type: { Value: 'mine' }, change: 'LPOP K', once: 'a,mine,b,c' },
  { create: 'RPUSH K b b b b', open: 'Edit element 1', type: { Value: 'mine' }, change: 'LPOP K', once: 'b,mine,b,b', overridden: 'b,mine,b' },
  { create: 'RPUSH K a b b', open: 'Delete element 1', change: 'RPUSH K z', once: 'a,b', overridden: 'a,b,z' },
  { create: 'RPUSH K a', open: 'Add element', type: { Value: 'mine' }, change: 'RPUSH K z', once: 'a,mine', merges: 'a,z,mine' },
  { create: 'SADD K a b', open: 'Edit member a', type: { Member: 'mine' }, change: 'SADD K mine', once: 'b,mine' },
  { create: 'SADD K a b', open: 'Delete member a', change: 'SREM K a', once: 'b' },
  { create: 'SADD K a', open: 'Add member', type: { Member: 'mine' }, change: 'SADD K mine', once: 'a,mine' },
  { create: 'ZADD K 1 m', open: 'Edit member m', type: { Score: '3' }, change: 'ZADD K 2 m', once: 'm,3', overridden: 'm,3' },
  { create: 'ZADD K 1 m 5 n', open: 'Delete member m', change: 'ZADD K 2 m', once: 'n,5', overridden: 'n,5' },
  { create: 'ZADD K 1 m', open: 'Add member', type: { Member: 'n', Score: '3' }, change: 'ZADD K 2 n', once: 'm,1,n,3' },
  { create: 'XADD K 1-1 a 1', open: 'Add entry', type: { 'Field 1': 'b', 'Value 1': '2', ID: '5-*' }, change: 'XADD K 2-1 z 9',
    once: '1-1,a,1,5-0,b,2', merges: '1-1,a,1,2-1,z,9,5-0,b,2' },
  { create: 'XADD K 1-1 a 1; XADD K 2-1 b 2', open: 'Delete entry 1-1', change: 'XDEL K 1-1', once: '2-1,b,2' },
  { create: 'SET K v', open: 'Set expiry', type: { 'Time to live': '7000' }, change: 'EXPIRE K 20000', once: 'v for 2 h', overridden: 'v for 2 h' },
  { create: 'SET K v EX 7000', open: 'Set expiry', type: { 'Time to live': '' }, change: 'EXPIRE K 20000', once: 'v', overridden: 'v' },
  { create: 'SET K old', open: 'Delete key', change: 'SET K theirs', once: 'absent', overridden: 'absent' },
];

/** The value and the rough time to live. @param {Redis} redis @param {string} key */
async function contentOf(redis, key) {
  const type = /** @type {keyof typeof READS | 'none'} */ (await redis.type(key));
  if (type === 'none') return 'absent';
  const [reply, ttl] = [await runLines(redis, key, READS[type]), await redis.ttl(key)];
  const value = type === 'hash' ? Object.entries(/** @type {object} */ (await redis.hgetall(key))).sort() : reply;
  return `${value}${ttl < 0 ? '' : ` for ${Math.round(ttl / 3600)} h`}`;
}

/** Waits until the dialog has closed or reported something. @param {Page} page */
const settled = (page) => page.waitForFunction(() =>
  !document.querySelector('dialog') || document.querySelector('dialog:not(:has([aria-disabled=true])) .banner'));

/** Submits the dialog, and keeps the key down until after the outcome. @param {Page} page @param {string} key */
async function hold(page, key) {
  await page.locator('dialog .buttons button').last().focus();
  const keys = key.split('+');
  for (const each of [...keys, 'Enter']) await page.keyboard.down(each);
  await settled(page);
  for (let repeats = 0; repeats < 3; repeats++) await page.keyboard.down('Enter');
  for (const each of keys) await page.keyboard.up(each);
}

/** Confirms in every impatient way, for as long as the dialog stays. @param {Page} page */
async function insist(page) {
  const attempts = [
    () => hold(page, 'Enter'),
    () => page.keyboard.press('Enter'),
    () => hold(page, 'Control+Enter'),
    () => page.locator('dialog .buttons button').last().dblclick(),
  ];
  for (const attempt of attempts) {
    await attempt();
    await settled(page);
    assert.strictEqual(await page.locator('dialog .banner').count(), 1, 'the dialog must stay, with its message');
  }
}

/** @param {Cluster} cluster @param {Browser} browser */
async function keyRaces(cluster, browser) {
  const redis = cluster.redis(1);
  const page = await openPage(browser, `${cluster.url(1)}#/keys?match=none`);
  let keys = 0;

  /** Creates a key and fills its dialog. @param {typeof EDITS[0]} edit */
  async function prepare({ create, open, type = {} }) {
    const key = `race:${keys++}`;
    if (await page.locator('dialog').count()) await finish(page, 'Cancel');
    await runLines(redis, key, create);
    await showKey(page, key);
    await press(page, open);
    await fill(page, type);
    return key;
  }

  for (const edit of EDITS) {
    await test(`${edit.open} after ${edit.create} changes only what was shown`, async () => {
      let key = await prepare(edit);
      await hold(page, 'Enter');
      await settled(page);
      assert.strictEqual(await contentOf(redis, key), edit.once, 'a held key');

      key = await prepare(edit);
      await runLines(redis, key, edit.change);
      const changed = await contentOf(redis, key);
      await (edit.merges ? hold(page, 'Control+Enter') : insist(page));
      assert.strictEqual(await contentOf(redis, key), edit.merges ?? changed, 'a change');
      const override = page.locator('dialog .banner').getByRole('button', { name: /Overwrite|anyway/ });
      assert.strictEqual(await override.count(), edit.overridden ? 1 : 0);
      if (edit.overridden) {
        await finish(page, await override.innerText());
        assert.strictEqual(await contentOf(redis, key), edit.overridden, 'the override');
      }

      for (const removal of ['DEL K', 'PEXPIRE K 1']) {
        key = await prepare(edit);
        await runLines(redis, key, removal);
        while (await redis.exists(key)) await sleep(5);
        await insist(page);
        await see(page, 'dialog .banner', 'no longer exists');
        assert.strictEqual(await contentOf(redis, key), 'absent', removal);
        assert.strictEqual(await override.count(), 0);
      }
    });
  }

  await test('a new key of any type does not replace one that was created meanwhile', async () => {
    await finish(page, 'Cancel');
    for (const type of Object.keys(READS)) {
      await press(page, 'New key');
      await page.getByRole('dialog').getByLabel('Type').selectOption(type);
      await fill(page, { Name: `new:${type}` });
      await redis.set(`new:${type}`, 'theirs');
      await insist(page);
      await see(page, 'dialog .banner', 'exists already');
      assert.strictEqual(await contentOf(redis, `new:${type}`), 'theirs');
      await finish(page, 'Cancel');
    }
  });

  await test('an override does not cover a second change', async () => {
    const key = await prepare(EDITS[0]);
    await redis.set(key, 'second');
    await press(page, 'Save');
    await see(page, 'dialog .viewer', 'second');
    await redis.set(key, 'third');
    await press(page, 'Overwrite');
    await see(page, 'dialog .viewer', 'third');
    await page.keyboard.press('Enter');
    await insist(page);
    assert.strictEqual(await redis.get(key), 'third');
    assert.deepStrictEqual(page.problems, []);
  });
}

module.exports = { insist, keyRaces };
