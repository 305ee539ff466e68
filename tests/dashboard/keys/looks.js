// @ts-check
// A suite of soak.js: every part of the Keys view, in both themes and widths, and in a partition.
'use strict';
const { audit, openPage, press, see } = require('../browser.js');
const { test } = require('../report.js');
const { fillShop } = require('./shop.js');
const { fail, fill, finish, item, showKey, writeSurely } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

const KEYS = ['user:7', 'cache:page:home', 'cache:avatar:7', 'queue:mail', 'tags', 'leaderboard', 'orders', 'cart:7'];

/** @param {Page} page @param {Redis} redis @param {string} look */
async function connected(page, redis, look) {
  await item(page, 'user:').click();
  for (const key of KEYS) {
    await showKey(page, key);
    await see(page, '#key-verdict', '3 replicas agree');
    await audit(page, `keys-${key.replaceAll(':', '-')}-${look}`);
  }
  await press(page, 'Edit');
  await redis.call('JSON.NUMINCRBY', 'cart:7', '$.total', 1);
  await fail(page, 'Save', 'Another client has changed it');
  await audit(page, `keys-changed-${look}`);
  await finish(page, 'Cancel');
  await press(page, 'New key');
  await page.getByRole('dialog').getByLabel('Type').selectOption('stream');
  await audit(page, `keys-new-${look}`);
  await finish(page, 'Cancel');
  await press(page, 'Delete key');
  await audit(page, `keys-delete-${look}`);
  await finish(page, 'Cancel');
}

/** The page is that of node 3. @param {Page} page @param {Redis} majority @param {Redis} isolated @param {string} look */
async function partitioned(page, majority, isolated, look) {
  await showKey(page, 'user:7');
  await majority.call('QUARTET', 'FAULT', 'ISOLATE', 3);
  await isolated.call('HSET@eventual', 'user:7', 'plan', 'team');
  await writeSurely(majority, 'HSET', 'user:7', 'plan', 'free');
  await see(page, '#key-verdict', '2 did not answer');
  await press(page, 'Edit field name');
  await fill(page, { Value: 'Ada King' });
  await fail(page, 'Save', /quorum|may have been applied/);
  await audit(page, `keys-no-quorum-${look}`);
  await finish(page, 'Cancel');
  await page.getByLabel('Reach behind injected cuts').check();
  await see(page, '#key-replicas .replica .value', 'free');
  await audit(page, `keys-partition-${look}`);
  await majority.call('QUARTET', 'FAULT', 'HEAL');
  await see(page, '#key-verdict', /3 replicas agree\d lost write/);
  await audit(page, `keys-lost-write-${look}`);
  await page.getByRole('button', { name: 'Repeat' }).first().click();
  await see(page, 'dialog .commands', 'HSET user:7 plan team');
  await audit(page, `keys-repeat-${look}`);
}

/** @param {Cluster} cluster @param {Browser} browser */
async function keyLooks(cluster, browser) {
  const [majority, isolated] = [cluster.redis(1), cluster.redis(3)];
  await fillShop(majority);
  for (const colorScheme of ['light', 'dark']) {
    for (const width of [1280, 400]) {
      await test(`the Keys view in the ${colorScheme} theme, ${width} pixels wide`, async () => {
        const page = await openPage(browser, `${cluster.url(3)}#/keys`, { colorScheme, viewport: { width, height: 900 } });
        await connected(page, majority, `${colorScheme}-${width}`);
        await partitioned(page, majority, isolated, `${colorScheme}-${width}`);
        await page.context().close();
      });
    }
  }
}

module.exports = { keyLooks };
