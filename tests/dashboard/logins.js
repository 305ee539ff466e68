// A suite of soak.js: what each kind of user sees, and the logout.
'use strict';
const assert = require('node:assert');
const { once } = require('node:events');
const { audit, auditWidths, open, openPage, press, see, seeRow } = require('./browser.js');
const { type } = require('./console.js');
const { item, seeKey } = require('./keys/steps.js');
const { test } = require('./report.js');

/** Runs a step that must open the password prompt, and cancels that. */
async function cancelPrompt(page, step) {
  const session = await page.context().newCDPSession(page);
  session.on('Fetch.requestPaused', ({ requestId }) => session.send('Fetch.continueRequest', { requestId }).catch(() => {}));
  const cancelled = once(session, 'Fetch.authRequired').then(([{ requestId }]) =>
    session.send('Fetch.continueWithAuth', { requestId, authChallengeResponse: { response: 'CancelAuth' } }));
  await session.send('Fetch.enable', { handleAuthRequests: true });
  await Promise.all([cancelled, step()]);
}

async function applicationUsers(redis, as) {
  const page = await as('shop', 'sesame');

  await test("an application's user lands on its keys, and causes no denial", async () => {
    await see(page, '#key-list [role=status]', /^1 key$/);
    await item(page, 'shop:').click();
    await seeKey(page, /^1\|\d+ B\|string$/);
    await see(page, '#key-list', 'Keys that this user may not read are not listed');
    await see(page, '#user', 'shop');
    assert.deepStrictEqual(await page.getByRole('navigation').getByRole('link').allTextContents(), ['Keys', 'Console']);
    await item(page, '1').last().click();
    await see(page, '#key .viewer', 'tea');
    await audit(page, 'application');
    await page.evaluate('location.hash = "#/cluster"');
    await see(page, '#withheld', 'This user may not monitor the cluster');
    assert.doesNotMatch(await page.locator('main').innerText(), /No permission|Loading/);
    await audit(page, 'application-cluster');
    assert.deepStrictEqual(await redis.acl('LOG'), []);
  });

  await test('hidden keys are not reported as absent, and their existence is not revealed', async () => {
    const search = async (prefix) => {
      await page.evaluate(`location.hash = "#/keys?prefix=${prefix}"`);
      await page.reload();
      await see(page, '#key-list', /No .*keys/);
      return page.locator('#key-list').textContent();
    };
    assert.match(await search('shop:none'), /No key in this database matches/);
    const absent = await search('absent');
    assert.match(absent, /may read only some keys/);
    assert.strictEqual(await search('secret'), absent);
    await audit(page, 'hidden-keys');
    await press(page, 'Open as exact key');
    await see(page, '#key-state', 'This user may not read this key');
  });

  await test('the key list omits what the commands of the user do not return', async () => {
    await redis.acl('SETUSER', 'shop', '-memory|usage', '-pttl');
    await open(page, 'Keys');
    await item(page, 'shop:').click();
    await seeKey(page, /^1\|string$/);
    await redis.acl('SETUSER', 'shop', '-scan');
    await see(page, '#key-list', 'This user may not list keys');
    await page.context().close();
  });

  await test('a user of another database lands in that database', async () => {
    await redis.copy('shop:1', 'third', 'DB', 3);
    await redis.acl('SETUSER', 'third', 'on', '>sesame', 'allkeys', 'db=3', '+@read');
    const other = await as('third', 'sesame');
    await seeKey(other, /^third\|.*\|string$/);
    await other.context().close();
  });
}

async function logout(cluster, browser, redis) {
  // Unlike with `httpCredentials`, only the browser itself then knows the password.
  const withLogin = (login) => cluster.url(1).replace('//', `//${login}@`);
  const page = await openPage(browser, withLogin('monitor:sesame'));

  await test('a logout makes the browser forget the password, and another user can log in', async () => {
    await page.goto(cluster.url(1));
    await see(page, '#user', 'monitor');
    await redis.acl('LOG', 'RESET');
    await page.route('**/logout', (route) => route.abort());
    await press(page, 'Log out');
    await see(page, '#logout', 'The logout failed');
    await page.unrouteAll();
    await press(page, 'Try again');
    await see(page, '#logout', 'Logged out');
    assert.strictEqual(await page.locator('#nodes').count(), 0);
    await auditWidths(page, 'logged-out');
    await page.setViewportSize({ width: 400, height: 900 });
    const [brand, header] = await Promise.all(['.brand', '.top'].map((selector) => page.locator(selector).boundingBox()));
    assert(header.height < brand.height + 2, 'the header must have one row');
    await cancelPrompt(page, () => press(page, 'Log in'));
    assert.deepStrictEqual(await redis.acl('LOG'), []);
    const next = await page.context().newPage();
    await next.goto(withLogin('third:sesame'));
    await see(next, '#user', 'third');
    await page.context().close();
  });
}

async function changesOfUser(cluster, browser) {
  const withLogin = (login) => cluster.url(1).replace('//', `//${login}@`);
  const admin = `default:${encodeURIComponent(cluster.password)}`;

  /** Opens two tabs as the administrator, and leaves a secret in the first. */
  async function twoTabs() {
    const first = await openPage(browser, withLogin(admin));
    await first.goto(`${cluster.url(1)}#/console`);
    await type(first, 'ECHO topsecret', 'topsecret');
    await type(first, 'SELECT 2\nMULTI', 'OK');
    await see(first, '#transaction', 'In a transaction');
    // A question would let the user keep the page.
    first.on('dialog', (question) => question.dismiss());
    const second = await first.context().newPage();
    await second.goto(cluster.url(1));
    return [first, second];
  }

  async function assertEmptyConsole(page) {
    await see(page, '#user', 'shop');
    await open(page, 'Console');
    await page.getByLabel('Command', { exact: true }).press('ArrowUp');
    assert.strictEqual(await page.getByLabel('Command', { exact: true }).inputValue(), '');
    assert.doesNotMatch(await page.content(), /topsecret/);
    assert.strictEqual(await page.locator('#console-database').inputValue(), '0');
    assert.strictEqual(await page.locator('#transaction').textContent(), '');
    await page.context().close();
  }

  await test('a logout empties every tab, and the next user finds no replies and no history', async () => {
    const [first, second] = await twoTabs();
    await press(second, 'Log out');
    await see(second, '#logout', 'Logged out');
    await see(first, '#logout', 'Log out was chosen in another tab');
    assert.doesNotMatch(await first.content(), /topsecret/);
    await second.goto(withLogin('shop:sesame'));
    await press(first, 'Log in');
    await assertEmptyConsole(first);
  });

  await test('a change of user without a logout empties the page too', async () => {
    const [first] = await twoTabs();
    await first.context().setExtraHTTPHeaders({ Authorization: `Basic ${btoa('shop:sesame')}` });
    await first.route('**/*', (route) => route.continue());
    await assertEmptyConsole(first);
  });

  await test('a cancelled prompt leads to a page, and other clients still get JSON', async () => {
    const page = await openPage(browser, `${cluster.url(1)}healthz`);
    await cancelPrompt(page, () => page.goto(cluster.url(1)));
    await see(page, 'h1', 'Login required');
    await auditWidths(page, 'login-required');
    await page.context().close();
    assert.strictEqual((await (await fetch(cluster.url(1))).json()).code, 'unauthorized');
  });
}

/** The cluster has no password. */
async function openLogins(cluster, browser) {
  await cluster.redis(1).acl('SETUSER', 'shop', 'on', '>sesame', '~shop:*', '+@read');

  await test('another user can log in and out while the default one is open', async () => {
    const page = await openPage(browser, cluster.url(1), { httpCredentials: { username: 'shop', password: 'sesame' } });
    const other = await page.context().newPage();
    await other.goto(cluster.url(1));
    for (const tab of [page, other]) await see(tab, '#user', 'default');
    await auditWidths(page, 'open-login');
    await press(page, 'Log in');
    for (const tab of [page, other]) await see(tab, '#user', 'shop');
    await press(page, 'Log out');
    await press(page, 'Reload');
    await see(page, '#user', 'default');
  });

  await test('a cancelled login leaves the page as it was', async () => {
    const page = await openPage(browser, `${cluster.url(1)}#/console`);
    await type(page, 'ECHO kept', 'kept');
    await cancelPrompt(page, () => press(page, 'Log in'));
    await type(page, 'ACL WHOAMI', 'default');
    await see(page, '#replies', 'kept');
  });
}

async function logins(cluster, browser) {
  const redis = cluster.redis(1);
  await redis.mset('shop:1', 'tea', 'secret', 'hidden');
  await redis.acl('SETUSER', 'shop', 'on', '>sesame', '~shop:*', '+@read');
  await redis.acl('SETUSER', 'monitor', 'on', '>sesame', '+quartet|status');
  const as = (username, password) => openPage(browser, cluster.url(1), { httpCredentials: { username, password } });

  await test('the page needs a login', async () => {
    assert.strictEqual((await fetch(cluster.url(1))).status, 401);
    const page = await as('default', cluster.password);
    await see(page, '#findings h2', 'All health checks pass');
    await page.context().close();
  });

  await applicationUsers(redis, as);
  await logout(cluster, browser, redis);
  await changesOfUser(cluster, browser);

  const page = await as('monitor', 'sesame');
  await test('each panel has its own permission', async () => {
    await see(page, '#links li', '3 links up');
    await seeRow(page, '#nodes', /^Node 3.*MiB/);
    await see(page, '#withheld', 'no permission for health checks, activity, and the slow log');
    assert(await page.locator('#findings').isHidden());
    await audit(page, 'monitor');
    await redis.acl('SETUSER', 'monitor', '+quartet|doctor');
    await see(page, '#findings h2', 'All health checks pass');
    assert(await page.locator('#playground-link').isHidden());
    await page.evaluate('location.hash = "#/playground"');
    await see(page, '#closed', 'This user may not use the playground');
    await open(page, 'Cluster');
  });

  await test('a disabled user is asked to log in, and the page recovers', async () => {
    await redis.acl('SETUSER', 'monitor', 'off');
    await see(page, '#connection', 'Login required');
    await audit(page, 'unauthorized');
    await redis.acl('SETUSER', 'monitor', 'on');
    await page.locator('#connection .banner').waitFor({ state: 'detached' });
    await see(page, '#links li', '3 links up');
  });
}

module.exports = { logins, openLogins };
