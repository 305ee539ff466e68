// @ts-check
// A key during a partition, and the write that it loses.
'use strict';
const assert = require('node:assert');
const { audit, editResponses, openPage, see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { insist } = require('./races.js');
const { finish, press, raw, writeSurely } = require('./steps.js');

/** @import { Browser, Cluster } from './steps.js' */

/** Longer than what a replica reports of a lost write, and not UTF-8. */
const LOST = raw(`${'leave at the door '.repeat(30)}\xff`);

/** @param {Cluster} cluster @param {Browser} browser */
async function partition(cluster, browser) {
  const [majority, isolated] = [cluster.redis(1), cluster.redis(3)];
  await writeSurely(isolated, 'HSET', 'order', 'note', 'none');
  const page = await openPage(browser, `${cluster.url(3)}#/keys?match=order&key=order`);

  await test('replicas appear side by side once they differ, with their unresolved writes', async () => {
    await see(page, '#key-verdict', '3 replicas agree');
    assert.strictEqual(await page.locator('#key-card .replica').count(), 0);
    await majority.call('QUARTET', 'FAULT', 'ISOLATE', 3);
    await isolated.call('HSET@eventual', 'order', 'note', LOST);
    await writeSurely(majority, 'HSET', 'order', 'note', 'ring twice');
    await page.getByLabel('Reach behind injected cuts').check();
    await see(page, '#key-replicas .replica.warn', '1 unresolved write');
    await see(page, '#key-replicas .replica .value', 'ring twice');
    await see(page, '#key-level', /Read at eventual.*tentative/);
    await seeRow(page, '.elements', /^note\|leave at the door/);
    await see(page, 'p.note', 'Listed at eventual');
    await audit(page, 'keys-partition');
  });

  await test('a lost write is repeated whole, after a warning if the key has changed', async () => {
    await majority.call('QUARTET', 'FAULT', 'HEAL');
    await see(page, '#key-verdict', '3 replicas agree1 lost write');
    await seeRow(page, '.elements', /^note\|ring twice\|/);
    await press(page, 'Repeat');
    await see(page, 'dialog .buttons', 'Repeat');
    await see(page, 'dialog .commands', 'HSET order note "leave at the door');
    await writeSurely(majority, 'HSET', 'order', 'paid', 'yes');
    await insist(page);
    await see(page, 'dialog .banner', 'The key has changed');
    assert.strictEqual(await majority.hget('order', 'note'), 'ring twice');
    await finish(page, 'Repeat anyway');
    assert.deepStrictEqual(await majority.hgetBuffer('order', 'note'), LOST);
    await see(page, '#key-replicas .conflicts', 'repeated');
  });

  await test('a lost write is not offered if the node lacks it, or if it would delete the key', async () => {
    await Promise.all([page.waitForResponse('**/admin/status'), page.reload()]);
    /** @type {[string, (found: { records: { commands: unknown[] }[] }) => void][]} */
    const cases = [
      ['Open the key on node 1', (found) => (found.records = [])],
      ['would delete the key', ({ records }) => records[0].commands.push(['PEXPIREAT', 'order', '1'].map((text) => ({ text })))],
    ];
    for (const [message, change] of cases) {
      await editResponses(page, '**/admin/conflicts?*', change);
      await press(page, 'Repeat');
      await see(page, 'dialog', message);
      assert.deepStrictEqual(await page.getByRole('dialog').getByRole('button').allTextContents(), ['Close']);
      await finish(page, 'Close');
    }
    assert.deepStrictEqual(page.problems, []);
    await page.context().close();
  });
}

module.exports = { partition };
