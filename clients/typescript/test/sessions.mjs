// Sessions and request IDs under concurrency, and the session cookie.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import express from 'express';
import { Session, SessionError, sessions } from 'quartet-client';
import { withRequestId } from '../node_modules/quartet-client/dist/request-ids.js';
import { ImplicitSession } from '../node_modules/quartet-client/dist/session.js';
import { connect, HOST, listen, test, testBoth } from './support.mjs';

const forged = (token) => token.slice(0, -5) + (token.at(-5) === 'A' ? 'B' : 'A') + token.slice(-4);
const times = (length, work) => Promise.all(Array.from({ length }, (_, n) => work(n)));

/** An unsigned token with this time, and with tentative writes as pairs of origin and number. */
function issued(time, ...dots) {
  const bytes = (number, length) => [...Array(length - 1).fill(0), number];
  const packed = dots.flatMap(([origin, number]) => [...bytes(origin, 7), ...bytes(number, 6)]);
  return Buffer.from([1, ...bytes(time, 16), dots.length, ...packed, ...bytes(0, 16)]).toString('base64url');
}

test('concurrent calls do not undo a reset', () => {
  const resets = [];
  const session = new ImplicitSession((cause) => resets.push(cause));
  const [stranded, renewed, late] = [issued(5, [3, 7]), issued(6, [3, 7]), issued(7, [3, 7], [1, 1])];
  const error = new Error(`writes that only an unreachable node has; use the session token ${issued(5)}`);
  session.observe(stranded);
  session.observe(renewed, stranded);
  assert.ok(session.recover(stranded, error));
  session.observe(late, renewed);
  assert.ok(session.recover(renewed, error));
  assert.deepEqual([session.token, resets], [issued(5), ['stranded-write']]);
  // A concurrent call that has outlasted the write counts, and so does a new dependency on it.
  session.observe(issued(8), renewed);
  assert.equal(session.token, issued(8));
  session.observe(issued(9, [3, 7]), issued(8));
  session.observe(issued(10, [3, 7]), issued(9, [3, 7]));
  assert.equal(session.token, issued(10, [3, 7]));
});

testBoth('a session takes more concurrent calls than a request takes tokens', async (key, cluster) => {
  const db = connect({ cluster });
  const visit = (level) =>
    db.session(undefined, async (session) => {
      const keys = [...'abc'].map((suffix) => key + level + suffix);
      await times(300, (n) => db.at(level).incr(keys[n % 3]));
      assert.equal(db.currentSession, session);
      assert.deepEqual(await db.at('sequential').mget(keys), ['100', '100', '100']);
    });
  await Promise.all(['causal', 'sequential'].map(visit));
  assert.equal(db.currentSession.token, undefined);
});

test('a burst of transactions shares a few connections', async (key) => {
  const db = connect();
  const results = await times(80, () => db.multi().client('ID').incr(key).exec());
  assert.ok(new Set(results.map(([[, id]]) => id)).size <= 32);
  assert.equal(await db.get(key), '80');
});

test('a late reply does not move the session back', async (key) => {
  const [db, session] = [connect(), new Session()];
  const write = () => db.incr(key).then(() => db.currentSession.token);
  const [older, newer] = [await write(), await write()];
  session.observe(newer);
  session.observe(older);
  assert.equal(session.token, newer);
});

test('later writes do not displace an open request ID', async () => {
  const nameOf = (id) => id.split(':')[0];
  await withRequestId(async (slow) => {
    const names = [];
    while (names.length < 200) names.push(await withRequestId(nameOf));
    assert.deepEqual([names.filter((name) => name === nameOf(slow)).length, new Set(names).size], [63, 2]);
  });
});

test('an invalid token stops every command', async (key) => {
  const db = connect();
  assert.throws(() => new Session('not a token'), SessionError);
  await db.set(key, 1);
  await db.session(forged(db.currentSession.token), async () => {
    await assert.rejects(db.incr(key), SessionError);
    await assert.rejects(db.multi().incr(key).exec(), SessionError);
  });
  assert.equal(await db.get(key), '1');
});

test('the cookie carries the session unless it is rejected', async (key) => {
  const db = connect();
  const app = express().use(sessions(db), express.text());
  app.post('/', async (request, response) => {
    const { token } = db.currentSession;
    await Promise.all([db.incr(key), db.multi().incr(key).exec()]);
    if (token) response.cookie('theme', 'dark').send(token);
    else response.writeHead(200, { 'Set-Cookie': 'theme=dark' }).end();
  });
  const url = `http://${HOST}:${await listen(createServer(app))}`;
  const visit = async (cookie) => {
    const response = await fetch(url, { method: 'POST', body: 'text', headers: { cookie } });
    const [theme, session] = response.headers.getSetCookie();
    assert.match(theme, /^theme=dark/);
    return { resumed: await response.text(), token: /^quartet=(.+?);.*HttpOnly/.exec(session)[1] };
  };
  const { token } = await visit('');
  assert.equal((await visit(`theme=dark; quartet=${token}`)).resumed, token);
  for (const invalid of [forged(token), 'tooshort', '%00 x']) {
    assert.equal(await db.client.call('SESSION', 'RESUME', (await visit(`quartet=${invalid}`)).token), 'OK');
  }
  assert.deepEqual([db.currentSession.token, await db.get(key)], [undefined, '10']);
});
