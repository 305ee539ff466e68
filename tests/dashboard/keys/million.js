// @ts-check
// A suite of soak.js: a million keys, a hash of a million fields, and values of megabytes.
'use strict';
const assert = require('node:assert');
const { EventEmitter, once } = require('node:events');
const { audit, openPage, see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { edit, finish, item, press, search, seeKey, seeNames, showKey, times } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

const MILLION = 1_000_000;
const BATCH = 5000;
/** Far below the data: the names of a million keys alone have 11 MB. */
const MAX_STEP_BYTES = 1_500_000;
const MAX_PAGE_ELEMENTS = 10_000;

/** @param {Redis} redis */
async function load(redis) {
  for (let first = 0; first < MILLION; first += BATCH) {
    await redis.mset(...times(BATCH, (index) => [`${index % 4 ? 'user' : 'order'}:${first + index}`, 'v']).flat());
    await redis.hset('huge', ...times(BATCH, (index) => [`field:${first + index}`, first + index]).flat());
  }
  await redis.set('rare:one', 'needle');
}

/** Runs a test, and fails if it receives many bytes or leaves a large page. @param {Page} page @param {string} name @param {() => Promise<void>} body */
const bounded = (page, name, body) => test(name, async () => {
  const session = await page.context().newCDPSession(page);
  let bytes = 0;
  session.on('Network.dataReceived', ({ dataLength }) => (bytes += dataLength));
  await session.send('Network.enable');
  await body();
  await session.detach();
  const elements = await page.locator('#keys *').count();
  console.log(`   ${bytes} bytes received, ${elements} elements`);
  assert(bytes > 0 && bytes < MAX_STEP_BYTES && elements < MAX_PAGE_ELEMENTS);
});

/**
 * Starts a search and holds its third request, to see its progress and stop it. Then lets it end.
 * @param {Page} page @param {string} scope @param {RegExp} step matches the URL and body of its requests
 * @param {() => Promise<void>} start
 */
async function stopAndResume(page, scope, step, start) {
  const signals = new EventEmitter();
  const held = once(signals, 'held');
  let requests = 0;
  await page.route(/kvs|pipeline/, async (route) => {
    if (step.test(route.request().url() + route.request().postData()) && ++requests === 3) {
      signals.emit('held');
      await once(signals, 'released');
    }
    await route.fallback();
  });
  await start();
  await held;
  await see(page, `${scope} .progress:has(progress)`, /\d+% examined/);
  await audit(page, `keys-searching-${scope.slice(1)}`);
  await press(page.locator(scope), 'Stop');
  const answered = page.waitForResponse((response) => step.test(response.url() + response.request().postData()));
  signals.emit('released');
  await answered;
  // A search that went on would send its next request long before these polls.
  for (let polls = 0; polls < 2; polls++) await page.waitForResponse(/admin\/replicas/);
  assert.strictEqual(requests, 3);
  await press(page.locator(scope), 'Load more');
}

/** @param {Cluster} cluster @param {Browser} browser */
async function million(cluster, browser) {
  const redis = cluster.redis(1);
  await load(redis);
  const page = await openPage(browser, cluster.url(1));

  await bounded(page, 'the tree of a million keys has every prefix, and opens one page at a time', async () => {
    await page.getByRole('link', { name: 'Keys' }).click();
    await see(page, '#key-list [role=status]', /^1,000,002 keys$/);
    await seeNames(page, ['order:', 'rare:', 'user:', 'huge']);
    await seeKey(page, /^user:\|750,000$/);
    await item(page, 'user:').click();
    await item(page, 'Load more').click();
    await page.locator('#key-list .key').nth(200).waitFor();
    await audit(page, 'keys-million');
  });

  await bounded(page, 'a search of a million keys shows its progress, stops and continues', async () => {
    await showKey(page, 'huge');
    await stopAndResume(page, '#key-list', /match=/, () => search(page, '*:777777'));
    await see(page, '#key-list [role=status]', /^1 key$/);
    await seeNames(page, ['user:777777']);
  });

  await bounded(page, 'a list that is full says so', async () => {
    await search(page, 'user:');
    await see(page, '#key-list [role=status]', /\d{3} keys so far/);
    while (!(await page.locator('#key-list').textContent())?.includes('can hold no more')) {
      await press(page.locator('#key-list'), 'Load more');
      await page.locator('#key-list progress').waitFor({ state: 'detached' });
    }
    assert.strictEqual(await page.getByRole('treeitem').count(), 1000);
    await search(page, 'huge');
    await seeNames(page, ['huge']);
  });

  await bounded(page, 'a hash of a million fields is paged, searched and edited', async () => {
    await see(page, '#key .pager', /1\d\d of 1,000,000 fields/);
    await press(page, 'Next');
    await page.getByLabel('Find fields').fill('*:777777');
    await stopAndResume(page, '#key', /MATCH/, () => press(page, 'Find'));
    await see(page, '#key [role=status]', /^1 of 1,000,000 fields$/);
    await edit(page, 'Edit field field:777777', { Value: 'found' }, 'Save');
    await seeRow(page, '.elements', /^field:777777\|found\|/);
    assert.strictEqual(await redis.hget('huge', 'field:777777'), 'found');
  });

  await bounded(page, 'a busy key does not send every change', async () => {
    await redis.set('busy', '');
    await showKey(page, 'busy');
    await see(page, '#key-level', 'Live');
    for (let round = 0; round < 2000; round++) await redis.set('busy', `${'x'.repeat(5000)}${round}`);
    await see(page, '#key .viewer', /x1999$/);
  });

  await bounded(page, 'a string and a document of megabytes are not loaded whole', async () => {
    await redis.set('large:string', 'x'.repeat(8_000_000));
    await redis.call('JSON.SET', 'large:document', '$', JSON.stringify({ name: 'small', rest: 'x'.repeat(6_000_000) }));
    await showKey(page, 'large:string');
    await press(page, 'Edit');
    await see(page, 'dialog', 'cannot be edited here');
    await finish(page, 'Close');
    await showKey(page, 'large:document');
    await see(page, '#key', /This JSON has 5\.\d+ MiB/);
    await page.getByLabel('Path').fill('name');
    await press(page, 'Select');
    await see(page, '#key .viewer', '"small"');
    assert.deepStrictEqual(page.problems, []);
  });
}

module.exports = { million };
