// The console: its replies, several lines, transactions, quoting and history.
'use strict';
const assert = require('node:assert');
const { audit, press, see, seeRow } = require('./browser.js');
const { MARKUP, raw } = require('./keys/steps.js');
const { test } = require('./report.js');

const lineOf = (page) => page.getByLabel('Command', { exact: true });

/** Pastes an input and runs it. `expected` is in the reply to its last line. */
async function type(page, input, expected) {
  await lineOf(page).fill('');
  await page.keyboard.insertText(input);
  await page.keyboard.press('Enter');
  await see(page, '#replies .exchange:first-child .reply', expected);
}

async function replies(page) {
  await test('the console runs commands at the chosen level, and shows their replies as text', async () => {
    await page.getByRole('link', { name: 'Console' }).click();
    await type(page, `HGETALL "odd:${MARKUP}"`, `<b>field</b>${MARKUP}`);
    await type(page, 'KEYS odd:*', 'odd:\\xff\\x00%+&');
    await type(page, 'INCRBY large 9007199254740993', '(integer) 9007199254740993');
    await type(page, 'INFO server', 'redis_version');
    assert.match(await page.locator('#replies .reply .data').first().innerText(), /^# Server\nredis_version:[\d.]+\n/);
    await type(page, 'ECHO "a\\rb\\nc"', 'a\\rb c');
    await type(page, 'LLEN large', 'WRONGTYPE');
    await page.locator('#level').selectOption('causal');
    await type(page, 'HINCRBY cart:8 apples 2', 'causal(integer) 2');
    await page.locator('#level').selectOption('linearizable');
    assert.strictEqual(await page.locator('main :is(img, script, .data b)').count(), 0);
  });

  await test('a blocking command says that it has not waited', async () => {
    await type(page, 'BLPOP nothing 30', /\(nil\)The command did not wait/);
  });
}

async function transactions(page, redis) {
  await test('the commands of a transaction apply only on EXEC', async () => {
    await type(page, 'SET bal 100', 'OK');
    await type(page, 'MULTI', 'OK');
    await type(page, 'DECRBY bal 30', 'QUEUED');
    await see(page, '#transaction', '1 command queued');
    assert.strictEqual(await redis.get('bal'), '100');
    await type(page, 'DISCARD', 'OK');
    await type(page, 'GET bal', /100$/);
    await type(page, 'multi\nDECRBY bal 30\nINCRBY saved 30\nexec', '(integer) 70(integer) 30');
    await type(page, 'EXEC', 'EXEC without MULTI');
  });

  await test('a rejected command aborts its transaction', async () => {
    for (const [line, error] of Object.entries({ 'DECRBY bal': 'wrong number', 'SELECT 1': 'not available' })) {
      await type(page, 'MULTI\nDEL bal', 'QUEUED');
      await type(page, line, error);
      await type(page, 'EXEC', 'EXECABORT');
    }
    assert.strictEqual(await redis.get('bal'), '70');
  });

  await test('an aborted transaction says so, and what to do', async () => {
    await type(page, 'MULTI\nINCR bal\nSET bal\nEXEC', 'Not run');
    await see(page, '#transaction', /Transaction aborted.*Run DISCARD/);
    await type(page, 'DISCARD', 'OK');
  });

  await test('wrong arguments abort a transaction, and those of EXEC also end it', async () => {
    await type(page, 'MULTI\nDEL bal\nEXEC x', /EXECABORT.*wrong number of arguments for 'exec'/);
    await type(page, 'EXEC', 'EXEC without MULTI');
    for (const line of ['multi x', 'discard x', 'select', 'select 1 2']) {
      const error = `wrong number of arguments for '${line.split(' ')[0]}'`;
      await type(page, line, error);
      await type(page, `MULTI\nDEL bal\n${line}`, error);
      await type(page, 'EXEC', 'EXECABORT');
    }
    assert.strictEqual(await redis.get('bal'), '70');
  });
}

async function reloads(page) {
  await test('a reload asks before it drops a transaction, says that it has, and keeps the database', async () => {
    await type(page, 'SELECT 2\nMULTI\nSET dropped 1', 'QUEUED');
    const [question] = await Promise.all([page.waitForEvent('dialog'), page.evaluate('setTimeout(() => location.reload())')]);
    await question.accept();
    await see(page, '#transaction', 'dropped the open transaction');
    assert.strictEqual(await page.locator('#console-database').inputValue(), '2');
    await type(page, 'EXISTS dropped', '(integer) 0');
    await see(page, '#replies .exchange', '2> EXISTS');
    await type(page, 'SELECT 0', 'OK');
  });
}

async function inputs(page, redis) {
  await test('each pasted line is a command, and a quoted argument keeps its line breaks', async () => {
    await redis.mset('old', '1', 'keepme', 'kept');
    await type(page, '\ufeffDEL old\r\n\r\nGET keepme\r\n', 'kept');
    assert.deepStrictEqual(await redis.mget('old', 'keepme'), [null, 'kept']);
    await type(page, 'EVAL "local n = 1 -- one\nn = n + 1\nreturn n" 0', '(integer) 2');
  });

  await test('no line runs after an error, and none of an invalid input', async () => {
    await type(page, 'WATCH keepme\nDEL keepme', 'Not run');
    await lineOf(page).fill('DEL keepme\nSET "open 1');
    await page.keyboard.press('Enter');
    await see(page, '#input-error', /Nothing was runLine 2: a quote must be closed/);
    assert.strictEqual(await lineOf(page).inputValue(), 'DEL keepme\nSET "open 1');
    await type(page, 'SELECT 2\nDEL keepme', '(integer) 0');
    assert.strictEqual(await page.locator('#console-database').inputValue(), '2');
    await page.locator('#console-database').selectOption('0');
    await type(page, 'GET keepme', 'kept');
  });

  await test('the error of a line does not deny that the earlier ones have run', async () => {
    await type(page, 'SET ran 1\nWATCH ran', /WATCH is not available.*; this command was not run$/);
  });

  await test('quotes work as in redis-cli, and the line that is shown can be run again', async () => {
    const expected = ['\x00\xff\x07\b"\\q', "it's \\n", 'a\\b', 'ab c', '', '\xe2\x80\x8b\xc3\xa9'].map(raw);
    await type(page, String.raw`RPUSH quotes "\x00\xFF\a\b\"\\\q" 'it\'s \n' a\b a"b c" '' "\u{200b}é"`, '(integer) 6');
    await type(page, await page.locator('#replies .exchange:first-child .data').textContent(), '(integer) 12');
    assert.deepStrictEqual(await redis.lrangeBuffer('quotes', 0, -1), [...expected, ...expected]);
  });

  await test('the arrow keys recall inputs, and keep the one that is being typed', async () => {
    await type(page, 'PING', 'PONG');
    await lineOf(page).fill('GET draft');
    for (const [key, value] of [['ArrowDown', 'GET draft'], ['ArrowUp', 'PING'], ['ArrowDown', 'GET draft'], ['Shift+Enter', 'GET draft\n']]) {
      await page.keyboard.press(key);
      assert.strictEqual(await lineOf(page).inputValue(), value, key);
    }
  });
}

async function hotKeys(page, redis) {
  await test('the hot keys include those of another node, with their databases', async () => {
    await press(page, 'Track for a minute');
    await see(page, '#hot-keys button', 'Stop tracking');
    await redis.set(MARKUP, 'x'.repeat(5000));
    await redis.pipeline().select(3).set('third', 'x'.repeat(4000)).select(0).exec();
    await press(page, 'Stop tracking');
    await see(page, '#hot-keys td', MARKUP);
    await seeRow(page, '#hot-keys', /^third\|3\|/);
    await seeRow(page, '#hot-keys', /script>\|0\|/);
    await audit(page, 'console');
  });
}

async function consoleView(page, redis) {
  for (const part of [replies, transactions, reloads, inputs, hotKeys]) await part(page, redis);
}

module.exports = { consoleView, type };
