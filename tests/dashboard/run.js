// The dashboard's test in CI: the main views, on a three-node cluster with a partition.
'use strict';
const assert = require('node:assert');
const fs = require('node:fs');
const http = require('node:http');
const path = require('node:path');
const { audit, editResponses, openPage, press, see, seeRow, withBrowser } = require('./browser.js');
const { Cluster } = require('./cluster.js');
const { consoleView } = require('./console.js');
const { concurrency } = require('./keys/concurrency.js');
const { editing, exactBytes } = require('./keys/editing.js');
const { finding } = require('./keys/finding.js');
const { partition } = require('./keys/partition.js');
const { permissions } = require('./keys/permissions.js');
const { MARKUP } = require('./keys/steps.js');
const { main, test } = require('./report.js');

const SOURCE = path.join(__dirname, '../../crates/server/dashboard');
/** Catches an accident, such as a stray file. It is no reason to leave information out. */
const MAX_BYTES = 500_000;

async function clusterView(page, redis) {
  await test('the files have a plausible size, and come with the content security policy', async () => {
    const bytes = fs.readdirSync(SOURCE, { recursive: true })
      .reduce((sum, name) => sum + fs.statSync(path.join(SOURCE, name)).size, 0);
    assert(bytes < MAX_BYTES, `the dashboard has ${bytes} bytes`);
    assert.match(page.response.headers()['content-security-policy'], /default-src 'none'.*require-trusted-types/);
  });

  await test('the Cluster view shows health, links, shards, activity and the slow log', async () => {
    await see(page, '#findings h2', 'All health checks pass');
    await see(page, '#links li', '3 links up');
    await see(page, '#user', 'default');
    await seeRow(page, '#nodes', /^Node 3.*\|up\|[\d.]+\|[\d.]+ .?i?B\|[\d.]+ MiB\|/);
    await seeRow(page, '#memory', /^Node 3\|.*B database 0.*B shard \d/);
    await page.locator('.grid .leader').nth(7).waitFor();
    await see(page, '#slowlog td', MARKUP);
    const load = setInterval(() => redis.call('GET@causal', 'user:1').catch(() => {}), 50);
    await see(page, '.chart:has-text("p99") dl div', /causal[\d.]+ .?s/).finally(() => clearInterval(load));
    // Those requests have ended, so only the history of the nodes has them.
    await page.reload();
    await page.locator('.chart:has-text("p99") g.causal path[d^="M"]').first().waitFor({ state: 'attached' });
    await page.getByLabel('Inspect shard').fill('5');
    await see(page, '#shard td', 'leader');
    await audit(page, 'cluster');
  });
}

async function memoryAndWaits(page, redis) {
  await test('the Memory panel shows the limit of a node, or that it has none', async () => {
    await seeRow(page, '#memory', /^Node 3\|[^|]+Bno limit\|/);
    await redis.config('SET', 'maxmemory', '2gb');
    await page.reload();
    await seeRow(page, '#memory', /^Node 3\|[^|]+B 0%of 2 GiB\|/);
    await redis.config('SET', 'maxmemory', '0');
  });

  await test('each cause of a wait has a plain name, and an unknown cause keeps its own', async () => {
    const names = {
      worker: 'a busy worker',
      connection: 'earlier requests',
      session: 'its session',
      lock: 'a lock',
      quorum: 'leader and quorum',
      replica: 'a replica',
      unknown: 'unknown',
    };
    const waits = Object.keys(names).map((cause) =>
      ({ time_s: 1_800_000_000, duration_us: 20_000, command: ['GET', cause], client: '127.0.0.1:50000', cause }));
    await editResponses(page, '**/admin/slowlog?*', ({ nodes }) => {
      for (const log of nodes) log.waits = log.node === 1 ? waits : [];
    });
    await page.reload();
    for (const [cause, name] of Object.entries(names)) {
      await seeRow(page, '#slowlog', new RegExp(`\\|${name}\\|GET ${cause}\\|`));
    }
    await see(page, '.card:has(#slowlog) header', 'by the node of their client');
    await audit(page, 'waits');
  });

  await test('the Memory panel explains why it is empty', async () => {
    await page.route('**/admin/nodes', (route) => route.fulfill({ json: { nodes: [] } }));
    await Promise.all([page.waitForResponse('**/admin/nodes'), page.reload()]);
    await see(page, '#memory .state', 'No node has reported its memory');
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  });
}

async function keysView(page, redis) {
  await redis.flushall();
  for (const part of [finding, editing, exactBytes, concurrency]) await part(page, redis);
}

async function otherOrigin(browser, target, redis) {
  await test('a page of another origin cannot run a command', async () => {
    // The form's body is valid JSON.
    const form = `<form method=post enctype=text/plain action="${target}"><input name='["SET","forged","' value='"]'><button>Send`;
    const site = http.createServer((_, response) => response.setHeader('Content-Type', 'text/html').end(form));
    await new Promise((resolve) => { site.listen(0, '127.0.0.1', resolve).unref(); });
    const page = await openPage(browser, `http://127.0.0.1:${site.address().port}/`);
    const request = { method: 'POST', body: '["SET","forged",1]', headers: { 'Content-Type': 'application/json' } };
    for (const mode of ['cors', 'no-cors']) {
      await page.evaluate(([url, options]) => fetch(url, options).catch(() => {}), [target, { ...request, mode }]);
    }
    const [response] = await Promise.all([page.waitForResponse((each) => each.request().isNavigationRequest()), press(page, 'Send')]);
    assert.deepStrictEqual([response.status(), await redis.exists('forged')], [403, 0]);
    // Chromium can ignore the request to close a page that is still navigating.
    await page.context().close();
    await fetch(target, request);
    assert.strictEqual(await redis.exists('forged'), 1);
  });
}

async function playgroundView(page) {
  await test('a link is cut and healed with the keyboard', async () => {
    await page.getByRole('link', { name: 'Playground' }).click();
    await page.getByRole('button', { name: 'Cut the link between nodes 1 and 2' }).press('Enter');
    await see(page, '#network li', '1 link cut');
    // The link keeps the focus when the diagram is updated.
    await page.keyboard.press('Enter');
    await see(page, '#network li', '3 links up');
  });

  await test('the tour shows each level in a partition', async () => {
    const outcomes = {
      'Start the tour': ['OK', 'apple'],
      'Next: the network splits': ['OK'],
      'Next: linearizable': ['NOQUORUM', 'banana'],
      'Next: sequential': ['apple', 'BEHIND'],
      'Next: causal': ['OK', 'cherry', 'BEHIND'],
      'Next: eventual': ['cherry', 'banana'],
    };
    for (const [label, expected] of Object.entries(outcomes)) {
      await press(page, label);
      await page.locator('#tour-buttons .primary[aria-disabled=false]').waitFor();
      assert.deepStrictEqual(await page.locator('#tour .outcome :is(b, .bad)').allTextContents(), expected, label);
    }
    await see(page, '#play-replicas .replica.warn mark', 'cherry');
    await see(page, '#play-replicas .verdict', 'The replicas differ');
    await audit(page, 'playground');
  });

  await test('the replicas converge after healing, and the superseded write is shown', async () => {
    await press(page, 'Next: the network heals');
    await see(page, '#tour .outcome', 'banana');
    await see(page, '#play-replicas .verdict', '3 replicas agree');
    await see(page, '#play-replicas .conflicts td', 'cherry');
    assert.deepStrictEqual(page.problems, []);
  });
}

main(() => Cluster.with({ options: ['--shards', '8', '--memory-limit', '0'] }, (cluster) => withBrowser(async (browser) => {
  const redis = cluster.redis(1);
  await redis.set('user:1', 'Ada');
  await redis.config('SET', 'slowlog-log-slower-than', '0');
  await redis.hset(`odd:${MARKUP}`, '<b>field</b>', MARKUP);
  await redis.config('SET', 'slowlog-log-slower-than', '-1');
  const page = await openPage(browser, cluster.url(1));
  await clusterView(page, redis);
  await memoryAndWaits(page, redis);
  await keysView(page, redis);
  await consoleView(page, cluster.redis(2));
  await otherOrigin(browser, new URL('redis', cluster.url(1)).href, redis);
  await playgroundView(page);
  await page.context().close();
  await permissions(cluster, browser);
  await partition(cluster, browser);
})));
