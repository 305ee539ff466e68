// Suites of soak.js: the cluster's name, the figures of each node, backups and certificates.
'use strict';
const assert = require('node:assert');
const { X509Certificate } = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const { audit, editResponses, open, openPage, see, seeRow } = require('./browser.js');
const { useKeys } = require('./keys/routes.js');
const { seeKey } = require('./keys/steps.js');
const { test } = require('./report.js');

const SIZE = '[\\d.,]+ \\w*B';
/** The free space, and the time of an fsync. */
const DISK = `${SIZE}fsync [\\d.,]+ ms`;

/** A row of the node table: node, state, and then version, memory, process size, disk and clients. */
const nodeRow = (id, state, ...cells) => new RegExp([`^Node ${id}[^|]*`, `${state}[^|]*`, ...cells, ''].join('\\|'));
const complete = (id, clients = '\\d+') => nodeRow(id, 'up', '\\d[^|]+', `${SIZE}of ${SIZE}`, SIZE, DISK, clients);

async function auditThemes(page, name) {
  for (const colorScheme of ['dark', 'light']) {
    await page.emulateMedia({ colorScheme });
    await audit(page, `${name}-${colorScheme}`);
  }
}

async function fiveNodes(cluster, browser) {
  const redis = cluster.redis(1);
  const page = await openPage(browser, cluster.url(1));

  await test('the header names the cluster and the user', async () => {
    const { cluster: id } = JSON.parse(await redis.call('QUARTET', 'STATUS'));
    await see(page, '#cluster-name', `Cluster ${id.slice(0, 8)}`);
    await see(page, '#user', /^User defaultLog in$/);
    await redis.config('SET', 'cluster-name', `<img src=x>\u202e${'w'.repeat(50)}`);
    const narrow = await openPage(browser, cluster.url(5), { viewport: { width: 400, height: 900 } });
    await see(narrow, '#cluster-name', '<img src=x>\\u{202e}www');
    await seeRow(narrow, '#nodes', complete(5));
    await audit(narrow, 'long-name');
    await narrow.context().close();
    await redis.config('SET', 'cluster-name', 'shop-production');
    await see(page, '#cluster-name', `shop-production ${id.slice(0, 8)}`);
    assert.strictEqual(await page.title(), 'shop-production · Cluster · Quartet');
  });

  await test('each node has its version, memory, disk and clients', async () => {
    await Promise.all(Array.from({ length: 7 }, () => cluster.redis(4).ping()));
    await seeRow(page, '#nodes', complete(4, '7'));
    for (const id of [1, 2, 3, 5]) await seeRow(page, '#nodes', complete(id));
    await see(page, '.figures div', 'CertificateNo TLS');
  });

  await test('the age of the last backup is shown', async () => {
    await see(page, '.figures div', /Last backupNone in \d+ (s|min)/);
    await cluster.backUp();
    await see(page, '.figures div', /Last backup\d+ s ago/);
    await auditThemes(page, 'five-nodes');
  });

  await test('a dead node has dashes, and its finding names its host', async () => {
    await redis.config('SET', 'maxmemory', '2gb');
    cluster.kill(3);
    await seeRow(page, '#nodes', nodeRow(3, 'silent', '–', '–', '–', '–', '–'));
    await see(page, '#findings li:has-text("node_down") .hosts', `Node 3: ${cluster.nodes[2].resp}`);
    await seeRow(page, '#nodes', nodeRow(2, 'up', '[^|]+', `${SIZE}of 2 GiB`, SIZE));
    await see(page, '.figures div', /Last backup\d[\w ]+ ago/);
    await auditThemes(page, 'five-nodes-one-down');
  });

  await test('long host names, zones and a full disk fit', async () => {
    const host = (id) => `quartet-${5 - id}.quartet-peers.shop.svc.cluster.local`;
    await editResponses(page, '**/admin/status', ({ nodes }) => nodes.forEach((node) =>
      Object.assign(node, { peer: `${host(node.id)}:7201`, resp: `${host(node.id)}:7001`, zone: 'eu-west-1a' })));
    await editResponses(page, '**/admin/nodes', ({ nodes }) => (nodes[1].disk = 'out'));
    await see(page, '#findings .hosts', `Node 3: ${host(3)}`);
    await see(page, '#nodes .badge', 'full');
    assert(await page.locator('#nodes .scroll').evaluate((box) => box.scrollWidth <= box.clientWidth));
    await audit(page, 'long-hosts');
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  });

  await test('the page works if a load balancer sends its requests to an earlier version', async () => {
    await redis.set('k', 'v');
    await page.route(/whoami|admin\/nodes|dry-run/, (route) => route.fulfill({ status: 404, json: { detail: 'unknown path' } }));
    await page.route(/details=true/, (route) => route.fulfill({ status: 400, json: { detail: 'unknown parameter' } }));
    await page.reload();
    await seeRow(page, '#nodes', nodeRow(1, 'up', '–', '–', '–', '–', '–'));
    await see(page, '.figures div', 'Last backup–');
    await see(page, '#cluster-name', /^Cluster \w{8}$/);
    await open(page, 'Keys');
    await seeKey(page, /^k$/);
    await page.getByRole('treeitem').click();
    await see(page, '#key .viewer', /^v$/);
    assert.deepStrictEqual(page.problems, []);
  });
}

async function certificates(cluster, browser) {
  const page = await openPage(browser, cluster.url(1), { ignoreHTTPSErrors: true });

  await test('the certificate that expires first is shown', async () => {
    const { validTo } = new X509Certificate(fs.readFileSync(path.join(cluster.data, 'tls/node.crt')));
    const figure = page.locator('.figures div', { hasText: 'Certificate expires in' });
    const days = Number.parseInt((await figure.locator('dd').textContent()).replaceAll(',', ''));
    assert(Math.abs((Date.parse(validTo) - Date.now()) / 86_400_000 - days) < 1.1, `${days} days until ${validTo}`);
    await audit(page, 'certificate');
    await editResponses(page, '**/admin/nodes', ({ nodes }) =>
      Object.assign(nodes[1].certificates[0], { expires_at: 1, expires_in_s: -1 }));
    await see(page, '.figures div', 'CertificateExpired node 2');
    await page.unrouteAll({ behavior: 'ignoreErrors' });
  });

  await test('the Keys view works with TLS', () => useKeys(page, cluster.redis(1)));
}

/** The cluster starts with the previous release. */
async function mixedVersions(cluster, browser) {
  cluster.kill(1);
  await see(await openPage(browser, cluster.url(2)), '#nodes td', 'silent');
  cluster.restart(1);
  const redis = cluster.redis(1);
  await redis.call('WITH', 'k', 'linearizable', 'DEADLINE', 60_000, 'DO', 'SET', 'k', 'v', 'EX', 7000);
  const page = await openPage(browser, cluster.url(1));

  await test('a node of the previous release is shown with its protocol and its figures', async () => {
    await seeRow(page, '#nodes', complete(1));
    await seeRow(page, '#nodes', nodeRow(2, 'up', '[\\d.]+protocol \\d+', SIZE, SIZE, DISK, '\\d+'));
    await redis.config('SET', 'cluster-name', 'upgrading');
    await see(page, '#cluster-name', 'upgrading');
    await audit(page, 'mixed-versions');
    await open(page, 'Keys');
    await seeKey(page, /^k\|in \d+ min\|\d+ B\|string$/);
  });
}

module.exports = { certificates, fiveNodes, mixedVersions };
