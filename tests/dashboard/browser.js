// Headless Chromium, and the checks that apply to every page.
'use strict';
const assert = require('node:assert');
const fs = require('node:fs');
const path = require('node:path');
const axe = require('axe-core');
const { chromium } = require('playwright-core');

/** Only a failing test waits this long. */
const TIMEOUT_MS = 90_000;

function findChromium() {
  const candidates = process.env.PATH.split(path.delimiter).map((directory) => path.join(directory, 'chromium'));
  const found = process.env.CHROMIUM ?? candidates.find((candidate) => fs.existsSync(candidate));
  assert(found, 'cannot find chromium; add it to the PATH, or set CHROMIUM');
  return found;
}

/** Runs `use` with a new browser, and then closes it. */
async function withBrowser(use) {
  const args = ['--disable-gpu', '--disable-quic'];
  const browser = await chromium.launch({ executablePath: findChromium(), args });
  try {
    return await use(browser);
  } finally {
    await browser.close();
  }
}

/** Opens a page that collects its exceptions, policy violations and requests to other hosts. */
async function openPage(browser, url, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, locale: 'en-GB', ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  page.problems = [];
  page.on('pageerror', (error) => page.problems.push(error.stack));
  page.on('console', (message) => {
    // The tests provoke failed requests.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) {
      page.problems.push(message.text());
    }
  });
  page.on('request', (request) => {
    if (new URL(request.url()).host !== new URL(url).host) page.problems.push(`a request to ${request.url()}`);
  });
  page.response = await page.goto(url);
  return page;
}

/** Waits until an element that matches `selector` is visible and contains `text`. */
async function see(page, selector, text) {
  await page.locator(selector, { hasText: text }).first().waitFor().catch(async (cause) => {
    const shown = await page.locator(selector.split(' ')[0]).allTextContents().catch(() => []);
    throw new Error(`the page shows: ${shown.join('\n').slice(0, 2000)}`, { cause });
  });
}

/** Waits until the table in `selector` has a row whose cells, joined by `|`, match `pattern`. */
async function seeRow(page, selector, pattern, rowSelector = 'tbody tr') {
  const read = () => page.locator(`${selector} ${rowSelector}`).evaluateAll((rows) =>
    rows.map((row) => [...row.querySelectorAll(':scope > :not(.indent)')].map((cell) => cell.textContent).join('|')));
  const deadline = Date.now() + TIMEOUT_MS;
  for (let rows; !(rows = await read()).some((row) => pattern.test(row)); await page.waitForTimeout(100)) {
    assert(Date.now() < deadline, `no row matches ${pattern}:\n${rows.join('\n')}`);
  }
}

/** Edits the responses of a route, for states that a test cannot produce quickly. */
const editResponses = (page, route, edit) => page.route(route, async (intercepted) => {
  const json = await (await intercepted.fetch()).json();
  edit(json);
  await intercepted.fulfill({ json });
});

const open = (page, link) => page.getByRole('link', { name: link, exact: true }).click();

const press = (scope, name) => scope.getByRole('button', { name, exact: true }).click();

/**
 * Fails on a collected problem, a horizontal overflow, or a finding of axe-core. With SCREENSHOTS=DIR,
 * it also saves the page as `name`.
 */
async function audit(page, name) {
  // The fixed header would cover a part of a scrolled page.
  await page.evaluate('scrollTo(0, 0)');
  if (process.env.SCREENSHOTS) {
    await page.screenshot({ path: path.join(process.env.SCREENSHOTS, `${name}.png`), fullPage: true });
  }
  assert.deepStrictEqual(page.problems, []);
  assert(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), `${name} is too wide`);
  if (!(await page.evaluate('"axe" in window'))) await page.evaluate(axe.source);
  // Preloading would fetch the style sheets again.
  const { violations } = await page.evaluate('axe.run({ preload: false, resultTypes: ["violations"] })');
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
  assert.deepStrictEqual(found, [], `axe-core on ${name}: ${found.join('\n')}`);
}

/** The same in a narrow and a wide window. */
async function auditWidths(page, name) {
  for (const width of [400, 1280]) {
    await page.setViewportSize({ width, height: 900 });
    await audit(page, `${name}-${width}`);
  }
}

module.exports = { audit, auditWidths, editResponses, open, openPage, press, see, seeRow, withBrowser };
