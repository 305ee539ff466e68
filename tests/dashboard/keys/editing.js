// @ts-check
// Creating, editing and deleting. Each result is read back with a Redis client.
'use strict';
const assert = require('node:assert');
const { audit, see, seeRow } = require('../browser.js');
const { test } = require('../report.js');
const { MARKUP, edit, fail, fieldOf, fill, finish, press, raw, seeKey, showKey, times, visit } = require('./steps.js');

/** @import { Page, Redis } from './steps.js' */

/** Creates a key with a day to live, and waits for its view. @param {Page} page @param {string} type @param {Record<string, string>} values */
async function create(page, type, values) {
  await press(page, 'New key');
  await page.getByRole('dialog').getByLabel('Type').selectOption(type);
  await fill(page, { Name: `new:${type}`, 'Time to live': '1', ...values });
  await page.getByLabel('Unit').selectOption('days');
  await finish(page, 'Create');
  await see(page, '#key-facts', new RegExp(`^${type}.*Expires in 2[34] h`));
}

/** @param {Page} page @param {Redis} redis */
async function editing(page, redis) {
  await test('a string is created, edited with the keyboard, and deleted after a question', async () => {
    await visit(page, 'match=new:');
    await create(page, 'string', { Value: MARKUP });
    await seeKey(page, /^new:string\|/);
    await page.getByRole('button', { name: 'Edit', exact: true }).press('Enter');
    await page.keyboard.press('Control+End');
    await page.keyboard.type('\né');
    await page.keyboard.press('Escape');
    await see(page, 'dialog', 'Choose Cancel to discard');
    await audit(page, 'keys-editor');
    await page.keyboard.press('Control+Enter');
    await see(page, '#key .viewer', 'é');
    await see(page, 'button:focus', 'Edit');
    assert.strictEqual(await redis.get('new:string'), `${MARKUP}\né`);
    assert(await redis.ttl('new:string') > 80_000);
    await press(page, 'New key');
    await fill(page, { Name: 'new:string' });
    await fail(page, 'Create', 'exists already');
    await finish(page, 'Cancel');
    await edit(page, 'Delete key', {}, 'Cancel');
    assert.strictEqual(await redis.get('new:string'), `${MARKUP}\né`);
    await edit(page, 'Delete key', {}, 'Delete');
    await see(page, '#key-state', 'No such key');
    await see(page, '#key-name:focus', 'new:string');
    assert.strictEqual(await redis.exists('new:string'), 0);
  });

  await test('the fields of a hash are edited, and keep their expiries', async () => {
    await create(page, 'hash', { Field: 'a', Value: '1' });
    await redis.call('HEXPIRE', 'new:hash', 5000, 'FIELDS', 1, 'a');
    await seeRow(page, '.elements', /^aExpires in 83 min\|1\|/);
    await edit(page, 'Edit field a', { Value: '2' }, 'Save');
    await press(page, 'Add field');
    await fill(page, { Field: 'a', Value: '3' });
    await fail(page, 'Add', 'exists already');
    await fill(page, { Field: 'b' });
    await finish(page, 'Add');
    assert.deepStrictEqual(await redis.hgetall('new:hash'), { a: '2', b: '3' });
    assert(Number(await redis.call('HTTL', 'new:hash', 'FIELDS', 1, 'a')) > 0);
    await seeRow(page, '.elements', /^b\|3\|/);
    await edit(page, 'Delete field a', {}, 'Delete');
    assert.deepStrictEqual(await redis.hgetall('new:hash'), { b: '3' });
  });

  await test('the expiry is set and removed, and an invalid one is rejected', async () => {
    await press(page, 'Set expiry');
    await fill(page, { 'Time to live': '0' });
    await fail(page, 'Save', 'must be a positive number');
    await fill(page, { 'Time to live': '5000' });
    await finish(page, 'Save');
    await see(page, '#key-facts', /Expires in 8\d min/);
    await edit(page, 'Set expiry', { 'Time to live': '' }, 'Save');
    assert.strictEqual(await redis.ttl('new:hash'), -1);
  });

  await test('the elements of a list, a set and a sorted set are edited', async () => {
    await create(page, 'list', { Value: 'same' });
    await redis.rpush('new:list', 'other', 'same');
    await see(page, '#key .pager', '3 elements');
    await page.getByRole('button', { name: 'Add element' }).focus();
    // The stops are the table, and then Edit and Delete of its first row.
    for (const key of ['Tab', 'Tab', 'Tab', 'ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
    await finish(page, 'Delete');
    await edit(page, 'Edit element 1', { Value: 'edited' }, 'Save');
    await press(page, 'Add element');
    await page.getByLabel('Position').selectOption('At the head');
    await finish(page, 'Add');
    assert.deepStrictEqual(await redis.lrange('new:list', 0, -1), ['', 'same', 'edited']);

    await create(page, 'set', { Member: 'red' });
    await edit(page, 'Edit member red', { Member: 'green' }, 'Save');
    assert.deepStrictEqual(await redis.smembers('new:set'), ['green']);
    assert(await redis.ttl('new:set') > 0);
    await edit(page, 'Add member', { Member: 'blue' }, 'Add');
    await see(page, '#key .pager', '2 members');
    await edit(page, 'Delete member green', {}, 'Delete');
    assert.deepStrictEqual(await redis.smembers('new:set'), ['blue']);

    await create(page, 'sorted set', { Member: 'ann', Score: '0.1' });
    await edit(page, 'Add member', { Member: 'bob', Score: '1e30' }, 'Add');
    await edit(page, 'Edit member ann', { Score: '-inf' }, 'Save');
    await edit(page, 'Delete member bob', {}, 'Delete');
    assert.deepStrictEqual(await redis.call('ZRANGE', 'new:sorted set', 0, -1, 'WITHSCORES'), ['ann', '-inf']);
  });

  await test('a stream and a document are edited', async () => {
    await create(page, 'stream', { 'Field 1': 'a', 'Value 1': '1', ID: '1-1' });
    await press(page, 'Add entry');
    await press(page, 'Add a field');
    await fill(page, { 'Field 1': 'b', 'Value 1': '2', 'Field 2': 'c', 'Value 2': '3' });
    await finish(page, 'Add');
    await see(page, '#key .pager', '2 entries');
    await edit(page, 'Delete entry 1-1', {}, 'Delete');
    assert.deepStrictEqual((await redis.xrange('new:stream', '-', '+')).map(([, fields]) => fields), [['b', '2', 'c', '3']]);

    await create(page, 'JSON', { JSON: '{"id": 9007199254740993, "tags": ["a b"]}' });
    await press(page, 'Edit');
    const typed = (await fieldOf(page, 'JSON').inputValue()).replace('a b', 'c d');
    await fill(page, { JSON: `${typed},` });
    await fail(page, 'Save', 'not valid JSON');
    await fill(page, { JSON: typed });
    await finish(page, 'Save');
    await page.getByLabel('Path').fill('$.tags');
    await press(page, 'Select');
    await see(page, '#key .viewer', /^\[\s+"c d"\s+\]$/);
    await edit(page, 'Edit', { JSON: '["c d", 1]' }, 'Save');
    assert.strictEqual(await redis.call('JSON.GET', 'new:JSON'), '{"id":9007199254740993,"tags":["c d",1]}');
    assert(await redis.ttl('new:JSON') > 0);
  });
}

/** @param {Page} page @param {Redis} redis */
async function exactBytes(page, redis) {
  const notation = page.getByLabel('Notation of the value');

  await test('an edit keeps every byte that it does not touch', async () => {
    const [key, name] = [raw('bytes:\xff'), raw('\xfe\r')];
    const value = Buffer.concat([Buffer.from(times(256, (byte) => byte)), Buffer.from('\ufeff\u0085é\\x41\r\n')]);
    await redis.hset(key, name, value);
    await visit(page, 'key=bytes:%FF');
    await press(page, 'Edit field \\xfe\\r');
    await notation.selectOption('Text');
    await see(page, 'dialog', 'Plain text cannot show all of these bytes');
    const digits = await fieldOf(page, 'Value').inputValue();
    await fill(page, { Value: `${digits} 2` });
    await fail(page, 'Save', 'two digits');
    await fill(page, { Value: `${digits} 21` });
    await notation.selectOption('Escaped');
    const escaped = await fieldOf(page, 'Value').inputValue();
    await fill(page, { Value: `${escaped}\\q` });
    await fail(page, 'Save', 'A backslash must begin');
    await fill(page, { Value: `${escaped}\\xfd` });
    await finish(page, 'Save');
    assert.deepStrictEqual(await redis.hgetBuffer(key, name), Buffer.concat([value, raw('!\xfd')]));
    assert.strictEqual(await redis.hlen(key), 1);
  });

  await test('a string of several pages is edited whole, with its carriage returns', async () => {
    const value = `first\r\n${`${'x'.repeat(999)}\n`.repeat(140)}`;
    await redis.set('pages', value);
    await showKey(page, 'pages');
    await press(page, 'Edit');
    await fieldOf(page, 'Value').press('Control+End');
    await page.keyboard.type('!');
    await finish(page, 'Save');
    assert(await redis.get('pages') === `${value}!`);
  });
}

module.exports = { editing, exactBytes };
