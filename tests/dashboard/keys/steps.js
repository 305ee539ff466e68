// @ts-check
// The steps that the tests of the Keys view share.
/* global addEventListener, document, location */
'use strict';
const assert = require('node:assert');
const { see, seeRow } = require('../browser.js');

/** @typedef {import('playwright-core').Page} Page */
/** @typedef {import('playwright-core').Browser} Browser */
/** @typedef {import('ioredis').Redis} Redis */
/** @typedef {InstanceType<typeof import('../cluster.js').Cluster>} Cluster */

const MARKUP = '<img src=x onerror=alert(1)><script>alert(2)</script>';

/** @param {string} latin1 one character for each byte */
const raw = (latin1) => Buffer.from(latin1, 'latin1');

/** @template T @param {number} length @param {(index: number) => T} make */
const times = (length, make) => Array.from({ length }, (_, index) => make(index));

/** Presses a button with the keyboard. @param {Page | import('playwright-core').Locator} scope @param {string} name */
const press = (scope, name) => scope.getByRole('button', { name, exact: true }).press('Enter');

/** @param {Page} page @param {string} parameters */
const visit = (page, parameters) => page.evaluate((hash) => new Promise((resolve) => {
  if (location.hash === hash) resolve(null);
  addEventListener('hashchange', resolve, { once: true });
  location.hash = hash;
}).then(() => {}), `#/keys?${parameters}`);

/** Opens a key by its address, and waits for its value. @param {Page} page @param {string} key */
async function showKey(page, key) {
  await visit(page, `key=${encodeURIComponent(key)}`);
  await page.locator('#key-facts .type').waitFor();
}

/** @param {Page} page @param {string} pattern */
async function search(page, pattern) {
  await page.getByLabel('Prefix or pattern').fill(pattern);
  await press(page, 'Search');
}

/** Waits for a row of the list whose parts, joined by `|`, match. @param {Page} page @param {RegExp} pattern */
const seeKey = (page, pattern) => seeRow(page, '#key-list', pattern, '[role=treeitem]');

/** Waits until the list has exactly these names. @param {Page} page @param {string[]} names */
async function seeNames(page, names) {
  const selector = '#key-list :is(.key, .prefix) .name';
  await page.waitForFunction(({ selector, names }) =>
    JSON.stringify([...document.querySelectorAll(selector)].map((name) => name.textContent)) === JSON.stringify(names),
  { selector, names }).catch(async (cause) => {
    assert.deepStrictEqual(await page.locator(selector).allTextContents(), names);
    throw cause;
  });
}

/** @param {Page} page @param {string} text */
const item = (page, text) => page.getByRole('treeitem').filter({ has: page.getByText(text, { exact: true }) });

/** A field of the open dialog. @param {Page} page @param {string} label */
const fieldOf = (page, label) => page.getByRole('dialog').getByRole('textbox', { name: label, exact: true });

/** @param {Page} page @param {Record<string, string>} values by their labels */
async function fill(page, values) {
  for (const [label, value] of Object.entries(values)) await fieldOf(page, label).fill(value);
}

/** Presses a button of the dialog, which must then close, and waits until the value shows the result. @param {Page} page @param {string} label */
async function finish(page, label) {
  await press(page.getByRole('dialog'), label);
  await page.waitForFunction(() => !document.querySelector('dialog') || document.querySelector('dialog .banner'));
  assert.deepStrictEqual(await page.locator('dialog').allTextContents(), []);
  await page.waitForFunction(() => !document.querySelector('#key[aria-busy=true]'));
}

/** Presses a button of the dialog, which must then report this. @param {Page} page @param {string} label @param {string | RegExp} message */
async function fail(page, label, message) {
  await press(page.getByRole('dialog'), label);
  await see(page, 'dialog .banner', message);
}

/** Opens a dialog, fills it and submits it. @param {Page} page @param {string} opener @param {Record<string, string>} values @param {string} label */
async function edit(page, opener, values, label) {
  await press(page, opener);
  await fill(page, values);
  await finish(page, label);
}

/** A write that outlasts an election. @param {Redis} redis @param {string} name @param {string} key @param {(string | Buffer)[]} rest */
const writeSurely = (redis, name, key, ...rest) =>
  redis.call('WITH', key, 'linearizable', 'DEADLINE', 60_000, 'DO', name, key, ...rest);

/** Runs commands that are joined by `; `, in which `K` is the key. @param {Redis} redis @param {string} key @param {string} lines */
async function runLines(redis, key, lines) {
  let reply;
  for (const line of lines.split('; ')) {
    const [name, ...words] = line.split(' ').map((word) => (word === 'K' ? key : word));
    reply = await redis.call(name, ...words);
  }
  return String(reply);
}

module.exports = {
  MARKUP, edit, fail, fieldOf, fill, finish, item, press, raw, runLines, search, seeKey, seeNames, showKey, times, visit, writeSurely,
};
