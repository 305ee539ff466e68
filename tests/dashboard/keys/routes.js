// @ts-check
// What the Keys view must do on any route to a node, such as TLS or a proxy.
'use strict';
const assert = require('node:assert');
const { see, seeRow } = require('../browser.js');
const { edit, finish, press, seeNames, visit } = require('./steps.js');

/** @import { Page, Redis } from './steps.js' */

/** Searches, watches, edits and deletes. @param {Page} page @param {Redis} redis */
async function useKeys(page, redis) {
  await redis.hset('route:a/../b', 'f', 'one');
  await visit(page, 'match=route:');
  await page.getByRole('treeitem').click();
  await see(page, '#key-level', 'Live');
  await see(page, '#key-verdict', '3 replicas agree');
  await redis.hset('route:a/../b', 'f', 'two');
  await seeRow(page, '.elements', /^f\|two\|/);
  await edit(page, 'Edit field f', { Value: 'three' }, 'Save');
  assert.strictEqual(await redis.hget('route:a/../b', 'f'), 'three');
  await edit(page, 'New key', { Name: 'route:new' }, 'Create');
  await seeNames(page, ['route:a/../b', 'route:new']);
  await press(page, 'Delete these keys…');
  await press(page, 'Delete 2 keys');
  await see(page, 'dialog', 'Deleted 2 of 2 keys');
  await finish(page, 'Close');
  assert.deepStrictEqual(await redis.keys('route:*'), []);
}

module.exports = { useKeys };
