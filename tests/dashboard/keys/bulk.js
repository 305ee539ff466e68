// @ts-check
// A suite of soak.js: many keys at once, long names and large values.
'use strict';
const assert = require('node:assert');
const { randomBytes, randomUUID } = require('node:crypto');
const { EventEmitter, once } = require('node:events');
const fs = require('node:fs');
const { auditWidths, openPage, see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { fail, finish, item, press, raw, seeNames, showKey, times, visit } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

/** @param {Redis} redis @param {(string | Buffer)[]} names */
const create = (redis, names) => redis.mset(...names.flatMap((name) => [name, 'v']));

/** @param {Page} page @param {Redis} redis */
async function deletion(page, redis) {
  await test('the keys of a search are counted first, and only those are deleted', async () => {
    await create(redis, [...times(299, (index) => `tmp:${index}:a`), raw('tmp:\xff:a'), 'tmp:1:b', 'keep:1:a']);
    await redis.hset('tmp:hash:a', 'f', 'v');
    await visit(page, 'match=tmp:*:a&type=string');
    await press(page, 'Delete these keys…');
    await see(page, 'dialog', /of the type string that begin with tmp: and match tmp:\*:a.*300 keys found/);
    await see(page, 'button:focus', 'Cancel');
    await auditWidths(page, 'bulk-deletion');
    assert.strictEqual(await redis.dbsize(), 303);
    await create(redis, ['tmp:later:a']);
    await redis.del('tmp:0:a');
    await press(page, 'Delete 300 keys');
    await see(page, 'dialog [role=status]', 'Deleted 299 of 300 keys. 1 no longer existed.');
    await page.keyboard.press('Control+Enter');
    await finish(page, 'Close');
    await seeNames(page, ['tmp:later:a']);
    assert.deepStrictEqual((await redis.keys('*')).sort(), ['keep:1:a', 'tmp:1:b', 'tmp:hash:a', 'tmp:later:a']);
  });

  await test('the deletion of a branch shows its progress, stops, survives an error and continues', async () => {
    await create(redis, [...times(1500, (index) => `a*:${index % 3}:${index}`), 'ab:1', 'a*']);
    await visit(page, 'view=tree');
    await item(page, 'a*:').click();
    await page.getByRole('button', { name: 'Delete the keys of a*:', exact: true }).waitFor();
    await item(page, 'a*:').press('Delete');
    const signals = new EventEmitter();
    let batches = 0;
    await page.route('**/pipeline', async (route) => {
      const batch = route.request().postData()?.includes('"DEL"') ? ++batches : 0;
      if (batch === 2) await once(signals, 'released');
      await (batch === 3 ? route.abort() : route.fallback());
    });
    await press(page, 'Delete 1,500 keys');
    await see(page, 'dialog [role=status]:has(progress)', 'Deleted 200 of 1,500 keys');
    await auditWidths(page, 'bulk-progress');
    await press(page.getByRole('dialog'), 'Stop');
    signals.emit('released');
    await see(page, 'dialog [role=status]', 'Stopped. Deleted 400 of 1,500 keys');
    assert.strictEqual((await redis.keys('a\\*:*')).length, 1100);
    await fail(page, 'Delete the remaining 1,100 keys', 'Up to 200 more keys may have been deleted');
    await press(page, 'Delete the remaining 1,100 keys');
    await see(page, 'dialog [role=status]', /^Deleted 1,500 of 1,500 keys.$/);
    await finish(page, 'Close');
    assert.deepStrictEqual((await redis.keys('a*')).sort(), ['a*', 'ab:1']);
    await page.unrouteAll();
  });
}

/** @param {Page} page @param {Redis} redis */
async function longNames(page, redis) {
  await test('long names are shown to their end, and whole in a tooltip', async () => {
    const names = [...times(6, () => `myapp:production:session:${randomUUID()}`), `myapp:${'x'.repeat(400)}:end`];
    await create(redis, names);
    await visit(page, 'match=myapp:');
    await see(page, '#key-list [role=status]', '7 keys');
    const rows = await page.locator('#key-list .name').evaluateAll((all) => all.map((name) =>
      ({ title: name.getAttribute('title'), end: name.textContent?.slice(-36), isClipped: name.scrollWidth > name.clientWidth })));
    const expected = names.map((name) => ({ title: name, end: name.slice(-36), isClipped: false }));
    assert.deepStrictEqual(new Set(rows), new Set(expected));
    await auditWidths(page, 'long-names');
  });
}

/** @param {Page} page */
async function download(page) {
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, 'Download')]);
  return fs.readFileSync(await file.path());
}

/** @param {Page} page @param {number} byte */
async function jump(page, byte) {
  await page.getByRole('spinbutton', { name: 'Go to byte' }).fill(String(byte));
  await page.keyboard.press('Enter');
}

/** @param {Page} page @param {Redis} redis */
async function largeValues(page, redis) {
  await test('a string of 30 MB has a jump and a download', async () => {
    const value = Buffer.concat([randomBytes(20_000_000), Buffer.alloc(10_000_000, 'needle ')]);
    await redis.set('video', value);
    await showKey(page, 'video');
    await jump(page, 20_000_001);
    await see(page, '#key .viewer', /^needle needle/);
    await press(page, 'Last');
    await see(page, '#key .pager', '–30,000,000 of 30,000,000');
    await auditWidths(page, 'large-string');
    assert(value.equals(await download(page)));
  });

  await test('a string that changes during its download is not saved', async () => {
    await page.route('**/pipeline', async (route) => {
      if (route.request().postData()?.includes('"4194304"')) await redis.setrange('video', 0, 'changed');
      await route.fallback();
    });
    await press(page, 'Download');
    await see(page, 'dialog .banner', 'nothing was saved');
    await finish(page, 'Close');
    await page.unrouteAll();
  });

  await test('a field of 12 MB can be viewed, downloaded and deleted', async () => {
    const value = `${'x'.repeat(12_000_000)}the end`;
    await redis.hset('files', 'large', value, 'small', 'v');
    await showKey(page, 'files');
    // Without a search, each page has one field of this size.
    await page.getByLabel('Find fields').fill('*');
    await press(page, 'Find');
    await press(page, 'View field large');
    await jump(page, 12_000_001);
    await see(page, 'dialog .viewer', /^the end$/);
    await auditWidths(page, 'large-field');
    assert(Buffer.from(value).equals(await download(page)));
    await finish(page, 'Close');
    await press(page, 'Delete field large');
    await redis.hset('files', 'large', `${value}!`);
    await fail(page, 'Delete', 'perhaps this field');
    await finish(page, 'Cancel');
    await redis.hset('files', 'small', 'seen');
    await seeRow(page, '.elements', /^small\|seen\|/);
    await press(page, 'Delete field large');
    await finish(page, 'Delete');
    assert.deepStrictEqual(await redis.hkeys('files'), ['small']);
  });
}

/** @param {Cluster} cluster @param {Browser} browser */
async function keyBulk(cluster, browser) {
  const page = await openPage(browser, `${cluster.url(1)}#/keys`);
  for (const part of [deletion, longNames, largeValues]) await part(page, cluster.redis(1));
  assert.deepStrictEqual(page.problems, []);
}

module.exports = { keyBulk };
