// @ts-check
// Writes docs/images/dashboard-keys.png: the Keys view with a hash that has lost a write.
'use strict';
const path = require('node:path');
const { openPage, see, withBrowser } = require('../browser.js');
const { Cluster } = require('../cluster.js');
const { fillShop } = require('./shop.js');
const { writeSurely } = require('./steps.js');

/** @import { Browser, Cluster as RunningCluster } from './steps.js' */

const FILE = path.join(__dirname, '../../../docs/images/dashboard-keys.png');

/** @param {RunningCluster} cluster @param {Browser} browser */
async function capture(cluster, browser) {
  const redis = cluster.redis(1);
  await redis.config('SET', 'cluster-name', 'demo');
  await fillShop(redis);
  await redis.call('QUARTET', 'FAULT', 'ISOLATE', 3);
  await cluster.redis(3).call('HSET@eventual', 'user:7', 'plan', 'team');
  await writeSurely(redis, 'HSET', 'user:7', 'plan', 'pro');
  await redis.call('QUARTET', 'FAULT', 'HEAL');
  const page = await openPage(browser, `${cluster.url(1)}#/keys?key=user:7`, { viewport: { width: 1280, height: 720 } });
  await see(page, '#key-status', 'Live3 replicas agree1 lost write');
  await see(page, '#key-list [aria-selected=true]', '7');
  await page.screenshot({ path: FILE });
}

Cluster.with({ options: [], password: undefined }, (/** @type {RunningCluster} */ cluster) =>
  withBrowser((/** @type {Browser} */ browser) => capture(cluster, browser)));
