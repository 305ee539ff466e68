// Suites of soak.js: every figure that is cut, stale or partial must say so.
'use strict';
const assert = require('node:assert');
const { audit, auditWidths, open, openPage, press, see, seeRow } = require('./browser.js');
const { fill, finish, seeKey, showKey, times, visit, writeSurely } = require('./keys/steps.js');
const { test } = require('./report.js');

/** @import { Browser, Cluster, Page, Redis } from './keys/steps.js' */

const HOUR_MS = 3_600_000;

/** @param {Page} page @param {Redis} redis */
async function slowLog(page, redis) {
  await test('the slow log begins with its slowest entry, and says how much it shows', async () => {
    await redis.config('SET', 'slowlog-log-slower-than', '0');
    await redis.eval('for i = 1, 3e6 do end', 1, 'the slowest');
    for (let index = 0; index < 24; index++) await redis.set(`later:${index}`, 'v');
    await redis.config('SET', 'slowlog-log-slower-than', '-1');
    await page.reload();
    await see(page, '#slowlog tbody tr:first-child', 'EVAL "for i = 1, 3e6 do end" 1 "the slowest"');
    await see(page, '#slowlog .note', /The 20 slowest of \d\d entries/);
    await page.getByLabel('Order of the slow log').selectOption('newest');
    await see(page, '#slowlog .note', /The 20 newest of \d\d entries/);
    assert.doesNotMatch(await page.getByLabel('Slow commands').innerText(), /the slowest/);
  });
}

/** @param {Page} page @param {Redis} redis */
async function injectedFaults(page, redis) {
  await test('the Cluster view names injected faults, and does not advise removing the node behind them', async () => {
    await redis.call('QUARTET', 'FAULT', 'ISOLATE', 3);
    await see(page, '#findings li', 'node_down');
    await see(page, '#faults', 'Faults are injected: 1–3 cut, 2–3 cut');
    await seeRow(page, '#nodes', /^Node 3.*isolated by a fault/);
    await see(page, '#moves li', /No reply from node 3.*Heal the injected faults first/);
    assert.doesNotMatch(await page.locator('#cluster').innerText(), /quartet (remove|recover)/);
    await see(page, '#memory .note', 'No data from node 3');
    await auditWidths(page, 'injected-faults');
    await open(page, 'Console');
    await press(page, 'Track for a minute');
    await see(page, '#hot-keys .note', 'No data from node 3');
    await redis.pipeline().call('HOTKEYS', 'STOP').call('HOTKEYS', 'RESET').exec();
    await open(page, 'Cluster');
    await press(page.locator('#faults'), 'Heal all');
    await page.locator('#faults').waitFor({ state: 'hidden' });
    await see(page, '#links li', '3 links up');
  });
}

/** @param {Cluster} cluster @param {Page} page */
async function restarts(cluster, page) {
  await test('the charts say that they lack the past of a restarted node', async () => {
    await page.reload();
    await page.locator('.chart').first().waitFor();
    assert.doesNotMatch(await page.locator('#activity').innerText(), /the charts lack/);
    cluster.kill(2);
    await see(page, '#activity', 'No data from node 2');
    cluster.restart(2);
    await see(page, '#links li', '3 links up');
    await page.reload();
    await see(page, '#activity .note', /IncompleteUntil [\d:]+, the charts lack requests and errors of node 2,/);
    await auditWidths(page, 'restarted-node');
  });
}

/** @param {Page} page @param {Redis} redis */
async function hotKeys(page, redis) {
  await test('the Hot keys panel follows the tracking of another operator', async () => {
    const start = () => redis.call('HOTKEYS', 'START', 'METRICS', 1, 'NET');
    await open(page, 'Console');
    await see(page, '#hot-keys', 'Tracking is off');
    await start();
    await see(page, '#hot-keys button', 'Stop tracking');
    await redis.call('HOTKEYS', 'STOP');
    await see(page, '#hot-keys button', 'Track for a minute');
    // The other operator is first by a moment.
    await page.route('**/redis/db/0', async (route) => {
      if (route.request().postData()?.includes('START')) await start();
      await route.fallback();
    });
    await press(page, 'Track for a minute');
    await see(page, '#hot-keys button', 'Stop tracking');
    assert.doesNotMatch(await page.locator('#hot-keys').innerText(), /failed/);
  });
}

/** @param {Cluster} cluster @param {Browser} browser */
async function clusterOmissions(cluster, browser) {
  const page = await openPage(browser, cluster.url(1));
  await slowLog(page, cluster.redis(1));
  await injectedFaults(page, cluster.redis(1));
  await restarts(cluster, page);
  await hotKeys(page, cluster.redis(1));
}

/** @param {Page} page @param {Redis} redis */
async function staleLists(page, redis) {
  await test('a paused list shows its age, and drops the keys that were deleted', async () => {
    const names = times(400, (index) => `stale:${index}`);
    await redis.mset(...names.flatMap((name) => [name, 'v']));
    await visit(page, 'match=stale:');
    await see(page, '#key-list [role=status]', /\d{3} keys so far/);
    await see(page, '#key-list .note', /Listed \d+ s ago/);
    await redis.del(names);
    await see(page, '#key-list [role=status]', /^0 keys so far/);
    await press(page, 'Refresh');
    await see(page, '#key-list', 'No key in this database matches');
  });
}

/** @param {Page} page @param {Redis} redis */
async function expiries(page, redis) {
  await test('a time to live is not rounded down by an hour', async () => {
    for (const [seconds, label] of Object.entries({ 10_800: '3 h', 10_000: '2 h 47 min', 250_000: '2 d 21 h' })) {
      await redis.set(`ttl:${seconds}`, 'v', 'EX', Number(seconds));
      await showKey(page, `ttl:${seconds}`);
      await see(page, '#key-facts', new RegExp(`Expires in ${label}$`));
    }
  });

  await test("a field's expiry counts down without a request", async () => {
    await redis.call('HSETEX', 'fields', 'EX', 110, 'FIELDS', 1, 'code', 'v');
    await showKey(page, 'fields');
    await see(page, '#key-level', 'Live');
    await page.route('**/pipeline', () => {});
    const seconds = Number(/\d+/.exec(await page.locator('.elements .below').innerText()));
    await see(page, '.elements .below', `Expires in ${seconds - 3} s`);
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  });

  await test('a fast clock in the browser changes no time to live', async () => {
    await redis.call('HSETEX', 'skewed', 'EX', 3000, 'FIELDS', 1, 'code', 'v');
    await redis.expire('skewed', 5000);
    await page.clock.setSystemTime(Date.now() + 5 * HOUR_MS);
    await visit(page, 'match=skewed&key=skewed');
    await see(page, '#key-facts', /Expires in 8\d min/);
    await seeRow(page, '.elements', /^codeExpires in (50|4\d) min\|/);
    await seeKey(page, /^skewed\|in 8\d min\|/);
    await press(page, 'Set expiry');
    assert(Number(await page.getByLabel('Time to live').inputValue()) > 4800);
    await finish(page, 'Cancel');
  });
}

/** @param {Cluster} cluster @param {Browser} browser */
async function keyOmissions(cluster, browser) {
  const page = await openPage(browser, `${cluster.url(1)}#/keys`);
  await staleLists(page, cluster.redis(1));
  await expiries(page, cluster.redis(1));
  assert.deepStrictEqual(page.problems, []);
}

/** @param {string} middle @param {number} [padding] */
const long = (middle, padding = 1500) => `${'a'.repeat(padding)} ${middle} ${'z'.repeat(1500)}`;

/** @param {Page} page @param {Redis} majority @param {Redis} isolated */
async function differences(page, majority, isolated) {
  await test('the difference between two versions of a long value is marked', async () => {
    await writeSurely(majority, 'SET', 'version', long('price=10'));
    await showKey(page, 'version');
    await press(page, 'Edit');
    await fill(page, { Value: 'mine' });
    await majority.set('version', long('price=25'));
    await press(page, 'Save');
    await see(page, 'dialog .change', 'At byte 1,508');
    assert.deepStrictEqual(await page.locator('dialog mark').allTextContents(), ['10', '25']);
    await auditWidths(page, 'changed-long-value');
    await finish(page, 'Cancel');
  });

  await test('the difference between replicas of a long value is marked, or said to be out of view', async () => {
    await isolated.mset('near', long('price=10'), 'far', long('price=10', 9000));
    await showKey(page, 'far');
    await see(page, '#key-verdict', '3 replicas agree');
    await majority.call('QUARTET', 'FAULT', 'ISOLATE', 3);
    await isolated.call('SET@eventual', 'near', long('price=25'));
    await isolated.call('SET@eventual', 'far', long('price=25', 9000));
    await page.getByLabel('Reach behind injected cuts').check();
    await see(page, '.replica.warn mark', 'Any difference lies beyond it');
    await showKey(page, 'near');
    await see(page, '.replica.warn mark', /^25$/);
    await auditWidths(page, 'replicas-long-value');
    await majority.call('QUARTET', 'FAULT', 'HEAL');
    await see(page, '#key-verdict', '3 replicas agree');
  });
}

/** @param {Page} page @param {Redis} majority @param {Redis} isolated */
async function lostLists(page, majority, isolated) {
  await test('a key counts all of its lost writes, and says that it lists only some', async () => {
    await majority.call('QUARTET', 'FAULT', 'ISOLATE', 3);
    for (let index = 0; index < 30; index++) await isolated.call('HSET@eventual', 'order', `item ${index}`, 'two words');
    await isolated.call('SET@eventual', 'lease', 'lost', 'PX', HOUR_MS);
    await writeSurely(majority, 'HSET', 'order', ...times(30, (index) => [`item ${index}`, 'won']).flat());
    await writeSurely(majority, 'SET', 'lease', 'won');
    await majority.call('QUARTET', 'FAULT', 'HEAL');
    await showKey(page, 'order');
    await see(page, '#key-verdict', '30 lost writes');
    await see(page, '.conflicts .note', 'The newest 20 of 30');
  });

  await test('the oldest lost write of a key can be repeated too, and its dialog quotes it', async () => {
    await open(page, 'All lost writes of this key');
    await see(page, '#lost-writes [role=status]', /^30 lost writes$/);
    const row = page.locator('#lost-writes tr', { hasText: '"item 0"' });
    await press(row, 'Repeat');
    await see(page, 'dialog .commands', 'HSET order "item 0" "two words"');
    await finish(page, 'Repeat');
    await row.getByText('repeated').waitFor();
    assert.strictEqual(await majority.hget('order', 'item 0'), 'two words');
  });

  await test("lost writes are listed across keys, and the cluster's clock decides whether one has expired", async () => {
    await open(page, 'Lost writes');
    await seeRow(page, '#lost-keys', /^order\|0\|30$/);
    await seeRow(page, '#lost-keys', /^lease\|0\|1$/);
    await auditWidths(page, 'lost-writes');
    await page.clock.setSystemTime(Date.now() + 5 * HOUR_MS);
    await press(page.locator('#lost-writes tr', { hasText: 'SET lease lost' }), 'Repeat');
    await finish(page, 'Repeat');
    assert.strictEqual(await majority.get('lease'), 'lost');
  });

  await test('a long conflict file can be stopped, and its list says what it lacks', async () => {
    const [record] = (await (await page.request.get(new URL('admin/conflicts', page.url()).href)).json()).records;
    let stops = 0;
    await page.route('**/admin/conflicts?*', async (route) => {
      const first = Number(new URL(route.request().url()).searchParams.get('cursor'));
      const records = times(600, (index) => ({ ...record, id: String(first + index), key: { text: `key ${first + index}` } }));
      const json = { records, hidden: 1, errors: [], has_dropped: true, cursor: first ? null : '600' };
      // The first request for the second page stays unanswered.
      if (!first || stops++ > 0) await route.fulfill({ json });
    });
    await press(page, 'Refresh');
    await see(page, '#lost-writes [role=status]', '600 lost writes so far');
    await press(page, 'Stop');
    await see(page, '#lost-writes .note', 'read only in part');
    await press(page, 'Continue');
    await see(page, '#lost-writes [role=status]', /^1,200 lost writes$/);
    await see(page, '#lost-keys tbody tr:first-child', 'key 1199');
    await see(page, '#lost-writes', /Only the newest 1,000.*may not read 2 more records.*has dropped records/);
    await audit(page, 'lost-writes-incomplete');
  });
}

/** @param {Cluster} cluster @param {Browser} browser */
async function lostWrites(cluster, browser) {
  const page = await openPage(browser, `${cluster.url(1)}#/keys`);
  await differences(page, cluster.redis(1), cluster.redis(3));
  await lostLists(page, cluster.redis(1), cluster.redis(3));
}

module.exports = { clusterOmissions, keyOmissions, lostWrites };
