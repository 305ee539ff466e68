// @ts-check
// A suite of soak.js: users with different rights operate every control that they are offered, and
// the nodes deny none of them.
/* global document */
'use strict';
const assert = require('node:assert');
const { open, openPage, see } = require('../browser.js');
const { test } = require('../report.js');
const { runLines, visit, writeSurely } = require('./steps.js');

/** @import { Browser, Cluster, Page, Redis } from './steps.js' */

const KEYS = {
  'shop:string': 'SET K v',
  'shop:hash': 'HSET K f v',
  'shop:list': 'RPUSH K v',
  'shop:set': 'SADD K v',
  'shop:zset': 'ZADD K 1 v',
  'shop:stream': 'XADD K 1-1 f v',
  'shop:json': 'JSON.SET K $ {}',
};

/** Each user's rules, and some controls that it must be offered. So hiding everything does not pass. */
const USERS = {
  '%R~* +@read +@connection': ['Find'],
  '~* +@all -@write': ['Inspect shard', 'Track for a minute', 'Lost writes', 'Reach behind injected cuts'],
  '%R~* +@all': ['Lost writes'],
  '~shop:* +@read +@write': ['New key', 'Edit', 'Add element', 'Delete these keys…'],
  '~* +@all -quartet|fault -quartet|replica -hotkeys|start -hget -lindex -zscan -sismember -pexpire -getrange': ['Add field', 'Repeat', 'Delete key'],
  'db=3 ~* +@all': ['Console'],
  '+quartet|status': ['Cluster'],
  '~* +@all': ['Playground', 'Repeat', 'Set expiry', 'Edit element 0', 'Add member', 'Start the tour'],
};
/** They change nothing on the nodes, or would end the test's login. */
const SKIPPED = /^(Log out|Dark theme|Copy|JSON|Text|Hex|New session|Pass token on)$/;

/** Operates the controls of one page. */
class Explorer {
  /** The names of the controls that it has found. @type {Set<string>} */
  offered = new Set();
  /** @type {string[]} */
  denials = [];
  #requests = 0;

  /** @param {Page} page */
  constructor(page) {
    this.page = page;
    page.on('request', (request) => this.#count(request, 1));
    page.on('requestfailed', (request) => this.#count(request, -1));
    page.on('requestfinished', async (request) => {
      const response = await request.response().catch(() => null);
      const body = request.method() === 'POST' && !request.url().endsWith('dry-run') ? await response?.text().catch(() => '') : '';
      if (response?.status() === 403 || body?.includes('NOPERM')) this.denials.push(`${request.url()} ${request.postData()?.slice(-200)}`);
      this.#count(request, -1);
    });
  }

  /** @param {import('playwright-core').Request} request @param {number} step */
  #count(request, step) {
    if (request.resourceType() === 'fetch') this.#requests += step;
  }

  /** Waits until the page has stopped loading. */
  async idle() {
    for (let quiet = 0; quiet < 3; quiet = this.#requests > 0 ? 0 : quiet + 1) await this.page.waitForTimeout(20);
  }

  /** @param {string} scope */
  async #namesIn(scope) {
    await this.idle();
    const names = await this.page.locator(`${scope} :is(button, [role=button]):visible`)
      .evaluateAll((all) => all.map((each) => each.getAttribute('aria-label') ?? each.textContent ?? ''));
    return [...new Set(names)].filter((name) => !SKIPPED.test(name));
  }

  /** Presses every button, and confirms its dialog. @param {string} scope @param {() => Promise<unknown>} [reset] */
  async pressAll(scope, reset) {
    for (const name of await this.#namesIn(scope)) {
      const button = this.page.locator(scope).getByRole('button', { name, exact: true }).first();
      if (reset) await button.waitFor();
      else if (await button.isHidden()) continue;
      this.offered.add(name);
      await button.press('Enter');
      await this.idle();
      await this.#confirm();
      await reset?.();
    }
  }

  async #confirm() {
    const dialog = this.page.getByRole('dialog');
    if (await dialog.isHidden()) return;
    for (const [label, value] of Object.entries({ Name: 'shop:new', 'Time to live': '5000' })) {
      const box = dialog.getByRole('textbox', { name: label, exact: true });
      if (await box.isVisible()) await box.fill(value);
    }
    await this.page.keyboard.press('Control+Enter');
    await this.idle();
    if (await dialog.isVisible()) await dialog.getByRole('button', { name: /^(Cancel|Close)$/ }).click();
  }

  /** Uses a field or checkbox, if it is offered. @param {string} label @param {string} [value] */
  async use(label, value) {
    await this.idle();
    const control = this.page.getByLabel(label).and(this.page.locator('input'));
    if (await control.isHidden()) return;
    this.offered.add(label);
    await (value === undefined ? control.check() : control.fill(value));
  }
}

/** @param {Explorer} explorer @param {Redis} redis */
async function keysView(explorer, redis) {
  const { page } = explorer;
  for (const [key, create] of Object.entries(KEYS)) {
    const reset = () => runLines(redis, key, `DEL K; ${create}`);
    await reset();
    await visit(page, `db=0&match=shop:&key=${key}`);
    await explorer.use('Reach behind injected cuts');
    await explorer.use('Find', 'v*');
    await explorer.pressAll('#key-card', async () => {
      await reset();
      // Another key and back, so that the view is current.
      await visit(page, 'db=0&match=shop:');
      await visit(page, `db=0&match=shop:&key=${key}`);
    });
  }
  await visit(page, 'db=0&match=shop:&key=shop:lost');
  await explorer.pressAll('#key-replicas');
  await page.getByLabel('Prefix or pattern').fill('secret');
  await explorer.pressAll('#finder #search');
  await visit(page, 'db=0&match=s');
  await explorer.pressAll('#finder');
  await page.locator('#search').getByLabel('Database').selectOption('3');
}

/** @param {Explorer} explorer @param {Redis} redis */
async function explore(explorer, redis) {
  const { page } = explorer;
  await see(page, '#user', 'tester');
  await explorer.idle();
  for (const view of await page.getByRole('navigation').getByRole('link').allTextContents()) {
    explorer.offered.add(view);
    await open(page, view);
    await explorer.use('Inspect shard', '1');
    if (view === 'Keys') await keysView(explorer, redis);
    else await explorer.pressAll('main > .view:not([hidden])');
    await explorer.idle();
  }
  await page.waitForFunction(() => !document.querySelector('#tour-buttons [aria-disabled=true]'));
}

/** @param {Cluster} cluster @param {Browser} browser */
async function everyRight(cluster, browser) {
  const [redis, isolated] = [cluster.redis(1), cluster.redis(3)];
  await redis.call('QUARTET', 'FAULT', 'ISOLATE', 3);
  await isolated.call('SET@eventual', 'shop:lost', 'lost');
  await writeSurely(redis, 'SET', 'shop:lost', 'won');
  await redis.call('QUARTET', 'FAULT', 'HEAL');
  await writeSurely(isolated, 'SET', 'secret', 'v');

  for (const [index, [rules, expected]] of Object.entries(USERS).entries()) {
    await test(`no control ends in a denial for ${rules}`, async () => {
      // A node checks an earlier page's watches again when their user changes, even after the page has closed.
      const username = `tester${index}`;
      await redis.acl('SETUSER', username, 'on', '>sesame', ...rules.split(' '));
      await redis.acl('LOG', 'RESET');
      // A harmless fault makes the Cluster view offer to heal it.
      await redis.call('QUARTET', 'FAULT', 'DELAY', 1, 2, 3);
      const page = await openPage(browser, `${cluster.url(1)}healthz`, { httpCredentials: { username, password: 'sesame' } });
      const explorer = new Explorer(page);
      await page.goto(cluster.url(1));
      try {
        await explore(explorer, redis);
      } finally {
        await page.context().close();
      }
      assert.deepStrictEqual(explorer.denials, []);
      assert.deepStrictEqual(await redis.acl('LOG'), []);
      assert.deepStrictEqual(expected.filter((name) => !explorer.offered.has(name)), []);
      console.log(`   ${explorer.offered.size} controls`);
    });
  }
}

module.exports = { everyRight };
