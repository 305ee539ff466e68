// @ts-check
// A suite of soak.js: reading a key of each type, page by page.
/* global document */
'use strict';
const assert = require('node:assert');
const { audit, openPage, see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { finish, press, raw, showKey, times } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

/** @param {Page} page @param {number} column */
const cells = (page, column) => page.locator(`.elements td:nth-child(${column})`).allTextContents();

/** Presses Next, and waits for another first row. @param {Page} page */
async function nextPage(page) {
  const [first] = await cells(page, 1);
  await press(page.locator('.elements + div'), 'Next');
  await page.waitForFunction((old) => document.querySelector('.elements td')?.textContent !== old, first);
}

/** @param {Page} page @param {Redis} redis */
async function values(page, redis) {
  await test('JSON is indented with its exact numbers, and binary data is hexadecimal', async () => {
    await redis.set('json', '{"id":12345678901234567890,"2":[],"1":{"a":"x,\\"{"}}');
    await showKey(page, 'json');
    assert.strictEqual(await page.locator('.viewer').textContent(),
      '{\n  "id": 12345678901234567890,\n  "2": [],\n  "1": {\n    "a": "x,\\"{"\n  }\n}');
    await redis.set('binary', raw('\x89PNG\r\n\x00\xff'));
    await showKey(page, 'binary');
    await see(page, '#key .viewer', '00000000 89 50 4e 47 0d 0a 00 ff ·PNG····');
    await press(page, 'Text');
    await see(page, '#key .viewer', '\\x89PNG\\r \\x00\\xff');
  });

  await test('a long string is read in pages, and a document by path', async () => {
    await redis.set('long', `${'€'.repeat(50_000)}end`);
    await showKey(page, 'long');
    await see(page, '#key .pager', 'Bytes 1–131,072 of 150,003');
    await press(page, 'Next');
    await see(page, '#key .viewer', /€end$/);
    await redis.call('JSON.SET', 'document', '$', JSON.stringify({ items: times(600, (id) => ({ id })) }));
    await showKey(page, 'document');
    await press(page, 'Next');
    await see(page, '#key .pager', 'Lines 1,001–1,804 of 1,804');
    const selections = { 'items[3].id': /^3$/, '$.items[0:2].id': '2 matches', '$.none': 'Nothing matches', '$[': 'The path is invalid' };
    for (const [path, expected] of Object.entries(selections)) {
      await page.getByLabel('Path').fill(path);
      await press(page, 'Select');
      await see(page, '#key :is(.viewer, .note, .state)', expected);
    }
  });
}

/** @param {Page} page @param {Redis} redis */
async function collections(page, redis) {
  await test('the pages of a hash and a set have every element once, and a search finds one', async () => {
    const names = times(520, (index) => `name ${index}`);
    await redis.hset('fields', Object.fromEntries(names.map((name) => [name, 'v'])));
    await redis.sadd('members', names.slice(0, 150));
    for (const [key, expected] of Object.entries({ fields: names, members: names.slice(0, 150) })) {
      await showKey(page, key);
      const seen = await cells(page, 1);
      assert(seen.length < expected.length);
      while (await page.getByRole('button', { name: 'Next' }).isEnabled()) {
        await nextPage(page);
        seen.push(...await cells(page, 1));
      }
      assert.deepStrictEqual(seen.sort(), expected.toSorted());
      await page.getByLabel(/^Find (field|member)s/).fill('* 14[12]');
      await press(page, 'Find');
      await see(page, '#key [role=status]', /^2 of \d+ \w+$/);
      assert.deepStrictEqual(await cells(page, 1), ['name 141', 'name 142']);
    }
  });

  await test('a list and a sorted set are paged in both orders', async () => {
    await redis.rpush('jobs', ...times(150, (index) => `job ${index}`));
    await showKey(page, 'jobs');
    await nextPage(page);
    assert.deepStrictEqual(await cells(page, 2), times(50, (index) => `job ${100 + index}`));
    await page.getByLabel('Order', { exact: true }).selectOption('Tail first');
    await see(page, '.elements tr:first-child', '149job 149');
    await nextPage(page);
    assert.deepStrictEqual(await cells(page, 1), times(50, (index) => `${49 - index}`));
    await page.getByLabel('From index').fill('7');
    await press(page, 'Go');
    await see(page, '#key .pager', '8 of 150 elements');
    await redis.zadd('scores', ...times(150, (index) => [index / 2, `player ${index}`]).flat());
    await showKey(page, 'scores');
    await page.getByLabel('Order', { exact: true }).selectOption('Highest first');
    await see(page, '.elements tr:first-child', '74.5player 149');
    await nextPage(page);
    assert.deepStrictEqual(await cells(page, 2), times(50, (index) => `player ${49 - index}`));
  });

  await test('a stream shows its entries, groups and pending entries', async () => {
    await Promise.all(times(103, (index) => redis.xadd('events', `${index + 1}-0`, 'kind', 'login', 'data', `{"n":${index}}`)));
    await redis.xgroup('CREATE', 'events', 'audit', '$');
    await redis.xgroup('CREATE', 'events', 'mail', '0');
    await redis.xreadgroup('GROUP', 'mail', 'ann', 'COUNT', 102, 'STREAMS', 'events', '>');
    await showKey(page, 'events');
    await nextPage(page);
    assert.deepStrictEqual(await cells(page, 1), ['3-0', '2-0', '1-0']);
    await seeRow(page, '.groups', /^mail\|1\|102\|102-0\|1$/);
    await press(page, 'mail');
    await seeRow(page, '.groups', /^ann\|102\|\d+ s$/);
    await press(page.locator('.pending'), 'Next');
    await see(page, '.pending .pager', '2 of 102 pending');
    await seeRow(page, '.pending', /^101-0\|ann\|\d+ s\|1$/);
    await audit(page, 'keys-stream');
    await press(page, 'View entry 2-0');
    await page.getByRole('dialog').getByRole('combobox').selectOption('data');
    await see(page, 'dialog .viewer', '"n": 1');
    await finish(page, 'Close');
  });
}

/** @param {Cluster} cluster @param {Browser} browser */
async function keyPages(cluster, browser) {
  const page = await openPage(browser, `${cluster.url(1)}#/keys`);
  await values(page, cluster.redis(1));
  await collections(page, cluster.redis(1));
}

module.exports = { keyPages };
