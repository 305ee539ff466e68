// @ts-check
// What users with restricted rights are offered.
'use strict';
const assert = require('node:assert');
const { openPage, see } = require('../browser.js');
const { test } = require('../report.js');
const { edit, fail, fill, press, seeNames, showKey, visit } = require('./steps.js');

/** @import { Browser, Cluster } from './steps.js' */

/** @param {Cluster} cluster @param {Browser} browser */
async function permissions(cluster, browser) {
  const redis = cluster.redis(1);
  await redis.mset('shop:name', 'Tea House', 'shop:draft:1', 'old');
  await redis.hset('shop:prices', 'tea', 3);
  await redis.acl('SETUSER', 'clerk', 'on', '>sesame', '%R~shop:*', '~shop:draft:*', '+@read', '+@write');
  await redis.acl('LOG', 'RESET');
  // A cluster without a password does not ask the browser for one.
  const extraHTTPHeaders = { Authorization: `Basic ${btoa('clerk:sesame')}` };
  const page = await openPage(browser, `${cluster.url(1)}#/keys`, { extraHTTPHeaders });

  await test('a user who may only read a key is offered no edit, and causes no denial', async () => {
    await seeNames(page, ['shop:']);
    for (const [key, value] of Object.entries({ 'shop:name': 'Tea House', 'shop:prices': 'tea3' })) {
      await showKey(page, key);
      await see(page, '#key', value);
      await see(page, '#key-actions', 'Read-only');
      assert.strictEqual(await page.locator('#key-card').getByRole('button', { name: /Edit|Add|Delete|expiry/ }).count(), 0);
    }
    await visit(page, 'key=secret');
    await see(page, '#key-state', 'This user may not read this key');
    assert.deepStrictEqual(await redis.acl('LOG'), []);
  });

  await test("edits run with the user's rights, and those of strings need no script", async () => {
    await showKey(page, 'shop:draft:1');
    await see(page, '#key-actions', 'need the permission for EVAL');
    await edit(page, 'Edit', { Value: 'new' }, 'Save');
    assert.strictEqual(await redis.get('shop:draft:1'), 'new');
    await press(page, 'New key');
    await fill(page, { Name: 'shop:other' });
    await fail(page, 'Create', "outside the user's key patterns");
    assert.strictEqual(await redis.exists('shop:other'), 0);
    assert.deepStrictEqual(await redis.acl('LOG'), []);
    assert.deepStrictEqual(page.problems, []);
    await page.context().close();
  });
}

module.exports = { permissions };
