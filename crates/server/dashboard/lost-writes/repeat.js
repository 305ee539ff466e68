// Repeats a write that was superseded.
//
// Lists show only the beginning of such a write. The whole one is in the conflict file of the
// serving node, which is searched page by page for as long as the dialog is open.

import { request } from '../api.js';
import { fromApi, toUrl } from '../bytes.js';
import { mayRun } from '../commands.js';
import { h, render } from '../dom.js';
import { count, time } from '../format.js';
import { identity } from '../identity.js';
import { addressOf } from '../keys/address.js';
import { guardedAction } from '../keys/changes.js';
import { Dialog } from '../keys/dialog.js';
import { unchangedSince } from '../keys/edits.js';
import { MAX_CELL_BYTES, MAX_REPEATED_WORDS, PAGE_ROWS } from '../keys/limits.js';
import { Reader } from '../keys/redis.js';
import { commandLine } from '../quoting.js';
import { members } from '../status.js';
import { badge, button } from '../widgets.js';

/** The writes that have been repeated from this page. @type {Set<string>} */
const repeated = new Set();

/** @param {LostWrite} write */
const idOf = ({ operation, db, key }) => `${operation} ${db} ${key}`;

/** What repeating needs, besides the write's own commands. @param {Bytes} key @returns {Command[]} */
export const guardOf = (key) => [['EVAL', '-', 1, key], ['DESCRIBE', key], ['CONFLICTS', key]];

/**
 * @param {LostWrite} write
 * @param {(pages: number) => boolean} goesOn reports the progress, and returns false to stop
 * @returns {Promise<Bytes[][] | null>} the commands
 */
async function findCommands({ db, key, operation, cursor: first = '' }, goesOn) {
  /** @type {string | null} */
  let cursor = first;
  for (let pages = 0; cursor !== null && goesOn(pages); pages++) {
    /** @type {ConflictPage} */
    const page = await request(`admin/conflicts?db=${db}&key=${toUrl(key)}${cursor && `&cursor=${cursor}`}`);
    const record = page.records.find((each) => each.operation === operation && each.reason === 'superseded');
    if (record) return record.commands.map((words) => words.map(fromApi));
    cursor = page.cursor;
  }
  return null;
}

/** @param {LostWrite} write */
function elsewhere({ db, key, replicas = [] }) {
  const holders = members().filter(({ id }) => id !== identity?.node && replicas.includes(id));
  const address = addressOf({ db, match: '', type: '', view: '', key });
  return [
    h('p', "This node's conflict file does not have the write. Another replica's may."),
    h('p.row', holders.map(({ id, http }) => h('a', { href: `${location.protocol}//${http}/${address}` }, `Open the key on node ${id}`))),
  ];
}

/** When a command makes its key expire, if it does. @param {Bytes[]} command */
function deadlineOf([name, , ...rest]) {
  const atMs = { PEXPIREAT: rest[0], SET: rest[2], GETEX: rest[1] }[name];
  return Number(atMs ?? Infinity);
}

/** Throws if the commands would delete the key by its expiry. @param {string} db @param {Bytes[][]} commands */
async function checkDeadline(db, commands) {
  const deadlineMs = Math.min(...commands.map(deadlineOf));
  if (deadlineMs === Infinity) return;
  const [mayAsk] = await mayRun(db, [['TIME']]);
  if (!mayAsk) throw new Error('this write sets an expiry, and checking that needs the permission for `TIME`.');
  const [[seconds, microseconds]] = await new Reader(db).read(['TIME']);
  if (deadlineMs <= seconds * 1000 + microseconds / 1000) {
    throw new Error('the expiry of this write has passed, so repeating it would delete the key.');
  }
}

/** Throws if the commands cannot run from here. @param {LostWrite} write @param {Bytes[][]} commands */
async function check(write, commands) {
  if (repeated.has(idOf(write))) throw new Error('this write has been repeated already.');
  if (commands.flat().length > MAX_REPEATED_WORDS) {
    throw new Error('this write is too large to repeat here. `quartet conflicts --all` prints its commands.');
  }
  if ((await mayRun(write.db, commands)).includes(false)) throw new Error('this user may not run all of these commands.');
  await checkDeadline(write.db, commands);
}

/** @param {Bytes[][]} commands */
const listed = (commands) => h('ul.commands', { tabindex: 0, 'aria-label': 'Commands' },
  commands.slice(0, PAGE_ROWS).map((words) => h('li', commandLine(words.slice(0, PAGE_ROWS), MAX_CELL_BYTES),
    words.length > PAGE_ROWS && h('small', ` and ${count(words.length - PAGE_ROWS, 'more argument')}`))),
  commands.length > PAGE_ROWS && h('li', h('small', `and ${count(commands.length - PAGE_ROWS, 'more command')}`)));

/** @param {LostWrite} write */
async function versionOf({ db, key }) {
  const [[description]] = await new Reader(db).read(['DESCRIBE', key]);
  return String(description?.[3] ?? 0);
}

/** @param {LostWrite} write @param {() => void} refresh @param {string} [shownVersion] of the key, if the page shows it */
function repeatWrite(write, refresh, shownVersion) {
  const { db, key } = write;
  const content = h('div.stack');
  const dialog = new Dialog('Repeat the lost write', content);
  dialog.prepare(async () => {
    const commands = await findCommands(write, (pages) => {
      render(content, h('div.state.loading', `Searching the conflict file: ${count(pages, 'page')} read`));
      return dialog.isOpen;
    });
    if (!commands) return render(content, elsewhere(write));
    render(content,
      h('p', `This write to database ${db} was acknowledged at ${time(write.takenMs)}, and then superseded:`), listed(commands));
    await check(write, commands);
    const guard = unchangedSince(key, shownVersion ?? await versionOf(write), 'the key has changed since you opened this dialog');
    content.append(h('p', 'Repeating it applies it to the current value, as a new linearizable write.'));
    return dialog.offer('Repeat', guardedAction({ db, key, refresh }, 'Repeat anyway', async () => {
      await checkDeadline(db, commands);
      return { guards: [guard], writes: commands, onApplied: () => repeated.add(idOf(write)) };
    }));
  });
}

/** @param {LostWrite} write @param {() => void} refresh @param {() => string | undefined} [shownVersion] */
export const repeatButton = (write, refresh, shownVersion) => (repeated.has(idOf(write))
  ? badge('good', 'repeated')
  : button('Repeat', () => repeatWrite(write, refresh, shownVersion?.()), { class: 'small' }));
