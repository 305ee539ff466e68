// A suite of soak.js: what each kind of user sees, and the logout.
'use strict';
const assert = require('node:assert');
const { audit, open, openPage, press, see, seeRow } = require('./browser.js');
const { item, seeKey } = require('./keys/steps.js');
const { test } = require('./report.js');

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
    await see(page, '#key-state', 'No permission');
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
    await audit(page, 'logged-out');
    // A headless browser has no prompt.
    const failed = page.waitForEvent('requestfailed');
    await press(page, 'Log in');
    assert.match((await failed).failure().errorText, /INVALID_AUTH_CREDENTIALS/);
    assert.deepStrictEqual(await redis.acl('LOG'), []);
    const next = await page.context().newPage();
    await next.goto(withLogin('third:sesame'));
    await see(next, '#user', 'third');
    await page.context().close();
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

  const page = await as('monitor', 'sesame');
  await test('each panel has its own permission', async () => {
    await see(page, '#links li', '3 links up');
    await seeRow(page, '#nodes', /^Node 3.*MiB/);
    await see(page, '#withheld', 'no permission for health checks, activity, and the slow log');
    assert(await page.locator('#findings').isHidden());
    await audit(page, 'monitor');
    await redis.acl('SETUSER', 'monitor', '+quartet|doctor');
    await see(page, '#findings h2', 'All health checks pass');
    await open(page, 'Playground');
    await see(page, '#play-replicas', 'No permission');
    await press(page, 'Isolate node 2');
    await see(page, '#fault-error', 'No permission');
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

module.exports = { logins };
