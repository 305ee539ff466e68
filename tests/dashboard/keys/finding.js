// @ts-check
// Finding keys: patterns, types, the tree, addresses and the keyboard.
'use strict';
const assert = require('node:assert');
const { audit, see } = require('../browser.js');
const { test } = require('../report.js');
const { MARKUP, item, press, raw, search, seeKey, seeNames, visit } = require('./steps.js');

/** @import { Page, Redis } from './steps.js' */

/** @param {Page} page @param {Redis} redis of an empty database */
async function finding(page, redis) {
  await redis.mset('user:7', 'Ada', 'user:10', 'Bob', 'user:7:plan', 'pro', 'a*b', 'star', 'axb', 'x');
  await redis.set(raw('odd:\xff\x00%+&'), 'a\u202eb\r\n', 'EX', 7000);
  await redis.hset('cart:7', 'tea', 1);
  await redis.hset(`odd:${MARKUP}`, '<b>field</b>', MARKUP);

  await test('the tree counts the keys of each prefix, and the keyboard opens it', async () => {
    await page.getByRole('link', { name: 'Keys' }).click();
    await seeNames(page, ['cart:', 'odd:', 'user:', 'a*b', 'axb']);
    await seeKey(page, /^user:\|3$/);
    await page.locator('#exact').focus();
    for (const key of ['Tab', 'ArrowDown', 'ArrowDown', 'ArrowRight']) await page.keyboard.press(key);
    await seeNames(page, ['cart:', 'odd:', 'user:', '7:', '7', '10', 'a*b', 'axb']);
    for (const key of ['ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
    await see(page, '#key .viewer', /^Ada$/);
    await seeKey(page, /^7\|\d+ B\|string$/);
    await audit(page, 'keys-tree');
    for (const key of ['ArrowLeft', 'ArrowLeft']) await page.keyboard.press(key);
    await seeNames(page, ['cart:', 'odd:', 'user:', 'a*b', 'axb']);
  });

  await test('a search takes a pattern, a prefix and a type', async () => {
    const results = { 'a*b': ['a*b', 'axb'], 'a\\*': ['a*b'], 'user:[0-6]?': ['user:10'], 'user:7': ['user:7', 'user:7:plan'],
      '*\\xff*': ['odd:\\xff\\x00%+&'], '*:7': ['cart:7', 'user:7'] };
    for (const [pattern, names] of Object.entries(results)) {
      await search(page, pattern);
      await seeNames(page, names);
    }
    await page.locator('#search').getByLabel('Type').selectOption('hash');
    await seeNames(page, ['cart:7']);
    await page.getByLabel('Tree').check();
    await seeNames(page, ['cart:']);
    await search(page, 'x'.repeat(2000) + '?');
    await see(page, '#key-list', 'at most 1024 bytes');
  });

  await test('the address holds the search and the key, and those of earlier releases still work', async () => {
    await visit(page, 'match=*:7&type=hash&view=tree');
    await item(page, 'cart:').click();
    await item(page, '7').click();
    await page.reload();
    await seeNames(page, ['cart:', '7']);
    await see(page, '#key td', 'tea');
    assert.strictEqual(await page.getByLabel('Prefix or pattern').inputValue(), '*:7');
    await visit(page, 'prefix=a*&db=0&key=axb');
    await seeNames(page, ['a*b']);
    await see(page, '#key .viewer', /^x$/);
  });

  await test('keys and values are text, whatever their bytes', async () => {
    await search(page, 'odd:');
    await seeKey(page, /^odd:\\xff\\x00%\+&\|in \d+ min\|/);
    await item(page, `odd:${MARKUP}`).click();
    await see(page, '#key tr', `<b>field</b>${MARKUP}`);
    await see(page, '#key-verdict', '3 replicas agree');
    assert.strictEqual(await page.locator('main :is(img, script, .data b, #key-card .replica)').count(), 0);
    await page.getByLabel('Prefix or pattern').fill('odd:\\xff\\x00%+&');
    await press(page, 'Open as exact key');
    await page.getByRole('link', { name: 'Read the backslashes as escapes' }).click();
    await see(page, '#key .viewer', 'a\\u{202e}b\\r');
  });

  await test('an exact key is taken byte for byte, and a pattern without a match as literal text', async () => {
    await redis.mset('App\\Models\\User:1', 'meant', 'AppModelsUser:1', 'other', 'items[0]', 'v');
    await search(page, 'App\\Models\\User:1');
    await press(page, 'Open as exact key');
    await see(page, '#key .viewer', 'meant');
    await page.getByRole('link', { name: 'Search for the literal text' }).click();
    await seeNames(page, ['App\\Models\\User:1']);
    await search(page, 'items[0]');
    await seeNames(page, ['items[0]']);
    await see(page, '#key-list', 'it was searched as literal text');
    await search(page, 'items[1]');
    await see(page, '#key-list', 'No key in this database matches');
  });
}

module.exports = { finding };
