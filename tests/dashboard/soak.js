// The dashboard's long tests: logins and rights, races, partial figures, dead nodes, a watch, a proxy,
// themes, a narrow window, a large cluster and a million keys.
//
// Arguments select suites by name. QUARTET_RELEASED_BIN names the previous release's binary, which is
// otherwise built.
'use strict';
const assert = require('node:assert');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const http = require('node:http');
const { audit, open, openPage, press, see, seeRow, withBrowser } = require('./browser.js');
const { Cluster } = require('./cluster.js');
const { type } = require('./console.js');
const { keyBulk } = require('./keys/bulk.js');
const { keyLooks } = require('./keys/looks.js');
const { million } = require('./keys/million.js');
const { keyRaces } = require('./keys/races.js');
const { keyPages } = require('./keys/reading.js');
const { everyRight } = require('./keys/rights.js');
const { useKeys } = require('./keys/routes.js');
const { item, search, seeKey, seeNames } = require('./keys/steps.js');
const { keySurprises } = require('./keys/surprises.js');
const { logins, openLogins } = require('./logins.js');
const { clusterOmissions, keyOmissions, lostWrites } = require('./omissions.js');
const { certificates, fiveNodes, mixedVersions } = require('./operations.js');
const { main, test } = require('./report.js');

async function deadNodes(cluster, browser) {
  await cluster.redis(1).set('k', 'v');
  const [survivor, victim] = [await openPage(browser, cluster.url(1)), await openPage(browser, cluster.url(3))];

  await test('a dead node is shown by the others, and on its own page', async () => {
    await see(victim, '#links li', '3 links up');
    cluster.kill(3);
    await see(victim, '#connection', 'This node does not respond');
    await audit(victim, 'offline');
    await see(survivor, '#findings li', 'node_down');
    await see(survivor, '#nodes td', 'silent');
    await see(survivor, '#links li', '2 links down');
    await see(survivor, '#activity', 'Incomplete');
    await audit(survivor, 'dead-node');
    await survivor.goto(`${cluster.url(1)}#/keys?key=k`);
    await see(survivor, '#key-verdict', '1 did not answer');
  });

  await test('keys can be found without a quorum', async () => {
    cluster.kill(2);
    await see(survivor, '#key-verdict', '2 did not answer');
    await see(survivor, '#key-verdict', 'unconfirmed');
    await see(survivor, '#key-level', 'Read at eventual');
    await press(survivor, 'Search');
    await see(survivor, '#key-list [role=status]', /^1 key$/);
    await seeKey(survivor, /^k\|\d+ B\|string$/);
    await audit(survivor, 'dead-replicas');
    await open(survivor, 'Cluster');
    await see(survivor, '#findings li', 'shard_quorum_lost');
    await audit(survivor, 'no-quorum');
  });

  await test('both pages recover, and a node without --allow-faults has no playground', async () => {
    cluster.restart(2);
    cluster.restart(3, ['--allow-faults']);
    for (const page of [survivor, victim]) await see(page, '#findings h2', 'All health checks pass');
    await victim.locator('#connection .banner').waitFor({ state: 'detached' });
    await victim.locator('#playground-link').waitFor({ state: 'hidden' });
    await victim.goto(`${cluster.url(3)}#/playground`);
    await see(victim, '#closed', 'The playground is off');
    await audit(victim, 'no-playground');
  });
}

async function eventSource(cluster, browser) {
  const redis = cluster.redis(1);
  // The deadline outlasts an election.
  const write = (key, value) => redis.call('WITH', key, 'linearizable', 'DEADLINE', 60_000, 'DO', 'SET', key, value);
  await write('config/a', 'old');
  const page = await openPage(browser, cluster.url(3));
  const receive = (line) => page.waitForFunction((wanted) => globalThis.received.includes(wanted), line);

  await test('an EventSource gets every change once across a restart of its node', async () => {
    await page.evaluate(() => {
      globalThis.received = [];
      const source = new globalThis.EventSource('watch?prefix=config/&initial=true');
      source.addEventListener('error', () => (globalThis.wasDisconnected = true));
      for (const name of ['change', 'synced', 'reset', 'failed']) {
        source.addEventListener(name, ({ data }) => {
          const { event, value } = JSON.parse(data);
          globalThis.received.push(name === 'change' ? `${event} ${value}` : name);
        });
      }
    });
    await receive('synced');
    await write('config/a', 'before');
    await receive('set before');
    cluster.kill(3);
    await page.waitForFunction(() => globalThis.wasDisconnected);
    await write('config/a', 'during');
    cluster.restart(3);
    await receive('set during');
    await write('config/b', 'after');
    await receive('set after');
    const wanted = ['listed old', 'synced', 'set before', 'set during', 'set after'];
    assert.deepStrictEqual(await page.evaluate('received'), wanted);
  });
}

async function behindProxy(cluster, browser) {
  let isUnavailable = true;
  const proxy = http.createServer((request, response) => {
    if (!request.url.startsWith('/ops/quartet/')) return response.writeHead(404).end();
    const path = request.url.slice('/ops/quartet/'.length);
    if (isUnavailable && path.startsWith('admin/')) {
      return response.writeHead(503).end(JSON.stringify({ code: 'not_ready', detail: 'the node is starting' }));
    }
    const forwarded = http.request(cluster.url(1) + path, { method: request.method, headers: request.headers });
    forwarded.on('response', (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers)));
    request.pipe(forwarded.on('error', () => response.destroy()));
  });
  // `quartet dev` leaves this port free.
  const port = Number(new URL(cluster.url(1)).port) + 50;
  await once(proxy.listen(port, '127.0.0.1').unref(), 'listening');
  const page = await openPage(browser, `http://127.0.0.1:${port}/ops/quartet/`);

  await test('the page works under a path prefix, and recovers from 503', async () => {
    await see(page, '#nodes', 'Temporarily unavailable');
    await audit(page, 'unavailable');
    isUnavailable = false;
    await see(page, '#links li', '3 links up');
    await see(page, '#findings h2', 'All health checks pass');
  });

  await test('the Keys view works under a path prefix', async () => {
    await useKeys(page, cluster.redis(1));
    await open(page, 'Cluster');
  });

  await test('a hidden tab sends no requests', async () => {
    const hide = (isHidden) => page.evaluate(`
      Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true });
      document.dispatchEvent(new Event('visibilitychange'));`);
    await hide(true);
    await page.evaluate('window.sent = 0; { const send = fetch; fetch = (...all) => (sent++, send(...all)); } 0');
    // Longer than the intervals of status and activity.
    await page.waitForTimeout(5000);
    assert.strictEqual(await page.evaluate('sent'), 0);
    await hide(false);
    await page.waitForFunction(() => globalThis.sent > 0);
  });
}

async function keysAndClients(cluster, browser) {
  const redis = cluster.redis(1);
  await Promise.all(Array.from({ length: 300 }, (_, index) => redis.set(`many:${index}`, index)));
  await redis.rpush('type:list', Array.from({ length: 150 }, (_, index) => `job ${index}`));
  await redis.sadd('type:set', 'red', 'green');
  await redis.zadd('type:zset', 1.5, 'ada');
  await redis.xadd('type:stream', '1-1', 'event', 'login');
  await redis.set('type:long', 'x'.repeat(100_000), 'EX', 3600);
  await redis.select(3);
  await redis.set('third', 'in database 3');
  const page = await openPage(browser, `${cluster.url(2)}#/keys?prefix=many%3A`);

  await test('a partial list is not sorted, and is marked as incomplete', async () => {
    await see(page, '#key-list', 'The list is incomplete and in no order');
    const shown = await page.locator('#key-list .name').allTextContents();
    const { keys } = await (await fetch(`${cluster.url(2)}kvs/?prefix=many:&limit=100`)).json();
    assert.deepStrictEqual(shown.slice(0, keys.length), keys.map(({ key }) => key.text));
    await audit(page, 'partial-list');
  });

  await test('paging finds every key once, and the complete list is sorted', async () => {
    const total = page.locator('#key-list [role=status]');
    while ((await total.textContent()).endsWith('so far')) {
      await press(page, 'Load more');
      await page.getByRole('button', { name: 'Stop' }).waitFor({ state: 'detached' });
    }
    assert.strictEqual(await total.textContent(), '300 keys');
    const sorted = Array.from({ length: 300 }, (_, index) => `many:${index}`);
    await seeNames(page, sorted);
    assert.doesNotMatch(await page.locator('#key-list').textContent(), /incomplete|may not read/);
  });

  await test('the list has the type, size and expiry of each key', async () => {
    await redis.select(0);
    await search(page, 'type:');
    const kibibytes = Math.round((await redis.memory('USAGE', 'type:long')) / 1024);
    await seeKey(page, new RegExp(`^type:long\\|in (60|5\\d) min\\|${kibibytes} KiB\\|string$`));
    for (const [key, name] of Object.entries({ list: 'list', set: 'set', zset: 'sorted set', stream: 'stream' })) {
      await seeKey(page, new RegExp(`^type:${key}\\|[\\d.]+ \\w+\\|${name}$`));
    }
  });

  await test('a short list follows the keys that other clients create and delete', async () => {
    await redis.del('type:list', 'type:set', 'type:zset');
    await redis.set('type:new', 'v');
    await seeNames(page, ['type:long', 'type:new', 'type:stream']);
  });

  await test('every database can be shown', async () => {
    await page.getByLabel('Database').selectOption('3');
    await see(page, '#key-list', 'No keys');
    await search(page, '');
    await item(page, 'third').click();
    await page.reload();
    await see(page, '#key .viewer', 'in database 3');
  });

  await test('a token carries a dependency to another client, and counters merge', async () => {
    await open(page, 'Playground');
    await page.locator('#playground').getByLabel('Type').selectOption('counter');
    await press(page, 'Isolate node 3');
    await see(page, '#network li', '2 links cut');
    const [alice, bob] = ['Alice', 'Bob'].map((name) => page.getByRole('group', { name }));
    const newest = '#requests li:first-child';
    for (const client of [alice, bob]) await client.getByLabel('Level').selectOption('causal');
    await press(alice, 'Write');
    await see(page, newest, /Alice.*INCR.*→ 1/);
    await press(bob, 'Write');
    await see(page, newest, /Bob.*INCR.*→ 1tentative/);
    await press(bob, 'Pass token on');
    await press(alice, 'Read');
    await see(page, newest, /Alice.*BEHIND/);
    await press(page, 'Reconnect node 3');
    await page.locator('#play-replicas .replica.good .value', { hasText: /^2$/ }).nth(2).waitFor();
  });
}

async function looks(cluster, browser) {
  const redis = cluster.redis(1);
  await redis.hset('user:1', 'name', 'Ada Lovelace', 'plan', 'pro');
  cluster.bench('--rate', '100', '--connections', '2', '--keys', '40');
  for (const colorScheme of ['light', 'dark']) {
    for (const width of [1280, 400]) {
      await test(`all views in the ${colorScheme} theme, ${width} pixels wide`, async () => {
        const page = await openPage(browser, cluster.url(1), { colorScheme, viewport: { width, height: 900 } });
        await see(page, '#findings h2', 'All health checks pass');
        await see(page, '.chart dd', /\d\/s/);
        await audit(page, `cluster-${colorScheme}-${width}`);
        await open(page, 'Console');
        await type(page, 'BLPOP nothing 1\nMULTI\nHSET user:1 note "two\nlines"', 'QUEUED');
        await page.keyboard.insertText('GET user:1\nSET "open');
        await page.keyboard.press('Enter');
        await audit(page, `console-${colorScheme}-${width}`);
        await open(page, 'Playground');
        await press(page, 'Isolate node 3');
        await see(page, '#network li', '2 links cut');
        const bob = page.getByRole('group', { name: 'Bob' });
        await bob.getByLabel('Level').selectOption('eventual');
        await press(bob, 'Write');
        await see(page, '#play-replicas', 'unresolved write');
        await audit(page, `playground-${colorScheme}-${width}`);
        await redis.call('HSET@eventual', 'user:1', 'plan', `${colorScheme} ${width}`);
        await page.goto(`${cluster.url(1)}#/keys?key=user%3A1`);
        await page.getByLabel('Reach behind injected cuts').check();
        await see(page, '#key-replicas .replica.bad mark', 'plan');
        await audit(page, `keys-${colorScheme}-${width}`);
        await open(page, 'Playground');
        await press(page, 'Heal all');
        await see(page, '#play-replicas .verdict', '3 replicas agree');
        await page.context().close();
      });
    }
  }

  await test('the chosen theme overrides that of the system, and survives a reload', async () => {
    const page = await openPage(browser, cluster.url(1), { colorScheme: 'light' });
    await press(page, 'Dark theme');
    await page.reload();
    await page.getByRole('button', { name: 'Dark theme', pressed: true }).waitFor();
    assert.strictEqual(await page.evaluate('getComputedStyle(document.body).colorScheme'), 'dark');
  });
}

async function large(cluster, browser) {
  const page = await openPage(browser, cluster.url(1));

  await test('ten nodes with 1,024 shards', async () => {
    await see(page, '#links li', '45 links up');
    await page.getByRole('button', { name: /^960–1023/ }).click();
    await see(page, '.grid th', '1020');
    await page.getByLabel('Inspect shard').fill('700');
    await see(page, '#shard td', 'leader');
    await see(page, '.pages [aria-pressed=true]', '640–703');
    await seeRow(page, '#nodes', /^Node 10.*MiB/);
    await audit(page, 'large');
  });

  await test('a drain is shown as moves', async () => {
    await cluster.redis(1).call('QUARTET', 'MEMBER', 'DRAIN', '10');
    await page.getByLabel('Inspect shard').fill('');
    await page.getByLabel('Only moving or degraded').check();
    await see(page, '#nodes td', 'draining');
    await see(page, '#moves li', 'moving');
    await audit(page, 'large-moves');
  });
}

async function manyNodes(cluster, browser) {
  const page = await openPage(browser, cluster.url(1));

  await test('the tour works with more nodes than replicas', async () => {
    await open(page, 'Playground');
    const next = page.locator('#tour-buttons .primary[aria-disabled=false]');
    for (let label; (label = await next.textContent()) !== 'Finish'; ) {
      assert.notStrictEqual(label, 'Start again', await page.locator('#tour').textContent());
      if (label === 'Next: eventual') await audit(page, 'many-nodes');
      await next.click();
    }
  });
}

const RELEASED = {
  options: ['--shards', '4'],
  get binary() {
    const build = 'from tests.lab import released_binary; print(released_binary())';
    const options = { cwd: `${__dirname}/../..` };
    return execFileSync('python3', ['-c', build], options).toString().trim();
  },
};
const ONE_NODE = { options: ['--nodes', '1', '--shards', '4'] };
const SUITES = [
  [logins, { password: 'open sesame' }],
  [openLogins, ONE_NODE],
  [everyRight, { password: 'open sesame', options: ['--shards', '4'] }],
  [clusterOmissions, { options: ['--shards', '4'] }],
  [keyOmissions, ONE_NODE],
  [lostWrites, { options: ['--shards', '4'] }],
  [keyRaces, ONE_NODE],
  [keyBulk, ONE_NODE],
  [deadNodes, {}],
  [fiveNodes, { options: ['--nodes', '5'] }],
  [certificates, { options: ['--tls', '--shards', '4'] }],
  [mixedVersions, RELEASED],
  [eventSource, { options: ['--shards', '4'] }],
  [behindProxy, {}],
  [keysAndClients, {}],
  [keyPages, { options: ['--shards', '4'] }],
  [keySurprises, { options: ['--shards', '4'] }],
  [looks, {}],
  [keyLooks, { options: ['--shards', '4'] }],
  [million, { options: ['--nodes', '1'] }],
  [large, { options: ['--nodes', '10', '--shards', '1024'] }],
  [manyNodes, { options: ['--nodes', '10'] }],
];
const names = process.argv.slice(2);
const selected = SUITES.filter(([suite]) => names.length === 0 || names.includes(suite.name));
assert(selected.length >= names.length, `the suites are ${SUITES.map(([suite]) => suite.name).join(', ')}`);
main(...selected.map(([suite, settings]) => () =>
  Cluster.with(settings, (cluster) => withBrowser((browser) => suite(cluster, browser)))));
