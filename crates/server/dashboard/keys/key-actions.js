// What can be done with a key of any type: changing its expiry, and deleting it.

import { ticking } from '../countdown.js';
import { h, render } from '../dom.js';
import { bytes, integer } from '../format.js';
import { beginning, shown } from '../text.js';
import { button } from '../widgets.js';
import { TYPE_NAMES, cell, keyName } from './cells.js';
import { guardedAction } from './changes.js';
import { Conflict, Dialog } from './dialog.js';
import { Attempts, Changed, nullFor, stillExists, unchangedSince } from './edits.js';
import { expiryInput } from './inputs.js';
import { MAX_CELL_BYTES, PAGE_BYTES } from './limits.js';
import { Reader, instantOf } from './redis.js';
import { TYPES } from './types.js';

/** The reply to PEXPIRETIME for an absent key. */
const ABSENT = '-2';
/** The elements that a dialog shows of a key that has changed. */
const MAX_PREVIEW_ROWS = 10;
const KEY_CHANGED = 'another client has changed the key';
const KEY_GONE = 'the key no longer exists, so nothing was written.';

/** @param {Subject} subject */
async function currentExpiry({ db, key }) {
  const expiresAt = instantOf((await new Reader(db).read(['PTTL', key]))[0]);
  return h('p', h('strong', expiresAt === null ? 'No expiry' : ticking('span', 'expiry', expiresAt)));
}

/** @param {Subject} subject @param {Expiry} expiry */
function changeExpiry(subject, { at, stored }) {
  const { key } = subject;
  const input = expiryInput(at === null ? undefined : Math.max(1, Math.ceil((at - Date.now()) / 1000)));
  let isEdited = false;
  input.element.addEventListener('input', () => (isEdited = true));
  const save = guardedAction(subject, 'Overwrite', (expected) => {
    const [ms] = input.read();
    const guard = { read: ['PEXPIRETIME', key], expected, currentOf: nullFor(ABSENT) };
    return { guards: [guard], writes: [ms ? ['PEXPIRE', key, ms] : ['PERSIST', key]] };
  }, stored, () => currentExpiry(subject));
  new Dialog(['Expiry of ', keyName(key)], input.element, h('p.note', 'Leave it empty to keep the key.')).offer('Save', async () => {
    // The field does not count down, so its first value would postpone the expiry.
    if (at === null || isEdited) await save();
  });
}

/** @param {Subject} subject @param {Reader} reader @param {Collection} collection @param {number} size @returns {Promise<Child>} */
async function firstElements({ key }, reader, { noun, plural = `${noun}s`, lengthCommand, page, columns, cells }, size) {
  const [length] = await reader.read([lengthCommand, key]);
  const wanted = Math.min(MAX_PREVIEW_ROWS, Math.floor((PAGE_BYTES * length) / Math.max(1, size)));
  const found = wanted > 0 ? (await page(reader, key, { position: '', size: wanted, isReversed: false }, length)).rows : [];
  const rows = found.slice(0, wanted);
  return [
    rows.length > 0 && h('div.quoted', h('table',
      h('thead', h('tr', columns.map((name) => h('th', name)))),
      h('tbody', rows.map((row) => h('tr', cells(row).map((part) => h('td', part))))))),
    h('p', rows.length < length && `Showing ${rows.length} of `, `${integer(length)} ${length === 1 ? noun : plural}`),
  ];
}

/** The beginning of a key's value, as far as the user may read it. @param {Subject} subject @param {Reader} reader @param {string} type @returns {Promise<Child>} */
async function preview(subject, reader, type) {
  const { key, may } = subject;
  if (!TYPES[type] || !may(...TYPES[type].reads)) return h('p', 'Its value cannot be shown.');
  if (type === 'string') {
    const [size, data] = await reader.read(['STRLEN', key], ['GETRANGE', key, 0, MAX_CELL_BYTES]);
    return h('p.quoted', shown(beginning(data, MAX_CELL_BYTES), { size }));
  }
  const { collection } = TYPES[type];
  if (collection) {
    const [size] = may('MEMORY') ? await reader.read(['MEMORY', 'USAGE', key]) : [0];
    return firstElements(subject, reader, collection, size);
  }
  const [size] = await reader.read(['JSON.DEBUG', 'MEMORY', key]);
  if (size > PAGE_BYTES) return h('p', `It has ${bytes(size)}, which is too much to show here.`);
  return h('p.quoted', cell((await reader.read(['JSON.GET', key]))[0] ?? ''));
}

/** The version is read first, so it is never newer than what is shown. @param {Subject} subject */
async function currentKey(subject) {
  const reader = new Reader(subject.db);
  const [type] = await reader.read(['TYPE', subject.key]);
  if (type === 'none') throw new Error(KEY_GONE);
  const { version } = reader;
  return { type, version, content: [await preview(subject, reader, type), subject.may('PTTL') && await currentExpiry(subject)] };
}

/**
 * The first override applies only to what it shows. A busy key never stays unchanged, so the second
 * applies to any content, and says so.
 * @param {Subject} subject @param {Head} head
 */
function deleteKey(subject, head) {
  const { db, key } = subject;
  const attempts = new Attempts();
  const warning = h('p');
  /** @param {string} type */
  const warn = (type) => render(warning, `This deletes the whole ${TYPE_NAMES[type] ?? type} from database ${db}. It cannot be undone.`);

  /** @param {string | null} version null for any @param {boolean} isOverride */
  async function attempt(version, isOverride) {
    const guards = [stillExists(key)];
    if (version !== null) guards.push(unchangedSince(key, version, KEY_CHANGED));
    try {
      await attempts.apply(subject, { guards, writes: [['DEL', key]] });
    } catch (error) {
      if (!(error instanceof Changed)) throw error;
      const now = await currentKey(subject);
      warn(now.type);
      const message = `${KEY_CHANGED}${isOverride ? ' again' : ''}, so nothing was written. It is now this ${TYPE_NAMES[now.type] ?? now.type}:`;
      if (isOverride) throw new Conflict(message, 'Delete whatever it holds', () => attempt(null, true), now.content);
      throw new Conflict(message, 'Delete anyway', () => attempt(now.version, true), now.content);
    }
  }

  warn(head.type);
  new Dialog('Delete this key?', h('p.quoted', keyName(key)), warning).offer('Delete', () => attempt(head.version, false), 'danger');
}

/** @param {Subject} subject @param {Head} head @returns {Child} */
export function keyActions(subject, head) {
  const { may } = subject;
  const { expiry } = head;
  return [
    expiry && may('EVAL', 'PEXPIRE', 'PERSIST') && button('Set expiry', () => changeExpiry(subject, expiry), { class: 'small' }),
    may('EVAL', 'EXISTS', 'DESCRIBE', 'DEL') && button('Delete key', () => deleteKey(subject, head), { class: 'small destructive' }),
    !may('EVAL') && h('small', may('DEL') ? 'Some edits need the permission for EVAL' : 'Read-only'),
  ];
}
