// Writes docs/images/dashboard.png: the Cluster view of three nodes under load at all four levels.
//
// The charts show real latencies, so use a release build on an idle machine.
'use strict';
const assert = require('node:assert');
const fs = require('node:fs');
const path = require('node:path');
const { openPage, see, withBrowser } = require('./browser.js');
const { Cluster } = require('./cluster.js');

const FILE = path.join(__dirname, '../../docs/images/dashboard.png');
const MAX_BYTES = 200_000;
const RATES = { linearizable: 320, sequential: 220, causal: 140, eventual: 60 };
/** The charts begin with a span of one minute. */
const FILL_MS = 57_000;

Cluster.with({}, (cluster) => withBrowser(async (browser) => {
  await cluster.redis(1).config('SET', 'cluster-name', 'demo');
  await cluster.backUp();
  for (const [level, rate] of Object.entries(RATES)) {
    // Each level has its own keys. Otherwise a health check would report weak writes that lose to strong ones.
    const tags = Array.from({ length: 20 }, (_, number) => `${level}${number}`).join(',');
    cluster.bench('--consistency', level, '--rate', String(rate), '--connections', '6', '--keys', '500', '--tags', tags);
  }
  const page = await openPage(browser, cluster.url(1), { viewport: { width: 1280, height: 1300 } });
  for (const level of Object.keys(RATES)) await see(page, '.chart dl div', new RegExp(`${level}[1-9].*/s`));
  // This drops the samples of the benchmarks' start.
  await page.reload();
  await page.waitForTimeout(FILL_MS);
  await see(page, '#findings h2', 'All health checks pass');
  const { y, height } = await page.locator('.card:has(#shards)').boundingBox();
  const image = await page.screenshot({ clip: { x: 0, y: 0, width: 1280, height: y + height + 15 } });
  assert(image.length < MAX_BYTES, `the image has ${image.length} bytes`);
  fs.mkdirSync(path.dirname(FILE), { recursive: true });
  fs.writeFileSync(FILE, image);
}));
