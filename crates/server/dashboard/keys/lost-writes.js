// Repeats a write that was superseded.
//
// A replica reports only the beginning of such a write. The whole one is in the conflict file of
// the serving node, which is searched page by page for as long as the dialog is open.

import { request } from '../api.js';
import { fromApi, toUrl } from '../bytes.js';
import { h, render } from '../dom.js';
import { count, time } from '../format.js';
import { identity } from '../identity.js';
import { members } from '../status.js';
import { addressWith } from './address.js';
import { cell } from './cells.js';
import { Dialog } from './dialog.js';
import { Attempts, Changed, unchangedSince } from './edits.js';
import { MAX_REPEATED_WORDS, PAGE_ROWS } from './limits.js';

/**
 * @param {Subject} subject @param {string} operation
 * @param {(pages: number) => boolean} goesOn reports the progress, and returns false to stop
 * @returns {Promise<Bytes[][] | null>} the commands
 */
async function findCommands({ db, key }, operation, goesOn) {
  /** @type {string | null} */
  let cursor = '';
  for (let pages = 0; cursor !== null && goesOn(pages); pages++) {
    /** @type {ConflictPage} */
    const page = await request(`admin/conflicts?db=${db}&key=${toUrl(key)}${cursor && `&cursor=${cursor}`}`);
    const record = page.records.find((each) => each.operation === operation && each.reason === 'superseded');
    if (record) return record.commands.map((words) => words.map(fromApi));
    cursor = page.cursor;
  }
  return null;
}

/** @param {KeyReplicas} found */
function elsewhere({ replicas }) {
  const holders = members().filter(({ id }) => id !== identity?.node && replicas.some(({ node }) => node === id));
  return [
    h('p', "This node's conflict file does not have the write. Another replica's may:"),
    h('p.row', holders.map(({ id, http }) =>
      h('a', { href: `${location.protocol}//${http}/${addressWith({})}` }, `Open the key on node ${id}`))),
  ];
}

/** Whether a command sets an expiry that has passed, and so would delete the key. @param {Bytes[]} command */
function hasExpired([name, , ...rest]) {
  const atMs = { PEXPIREAT: rest[0], SET: rest[2], GETEX: rest[1] }[name];
  return atMs !== undefined && Number(atMs) <= Date.now();
}

/** Why the commands cannot run from here, if so. @param {Bytes[][]} commands */
function obstacle(commands) {
  if (commands.some(hasExpired)) return 'The expiry of this write has passed, so repeating it would delete the key.';
  return commands.flat().length > MAX_REPEATED_WORDS &&
    ['This write is too large to repeat here. ', h('code', 'quartet conflicts --all'), ' prints its commands.'];
}

/** @param {Bytes[][]} commands */
const listed = (commands) => h('ul.commands', { tabindex: 0, 'aria-label': 'Commands' },
  commands.slice(0, PAGE_ROWS).map((words) =>
    h('li', words.slice(0, PAGE_ROWS).map((word) => [cell(word), ' ']), words.length > PAGE_ROWS && '…')),
  commands.length > PAGE_ROWS && h('li', '…'));

/** @param {Subject} subject @param {Conflict} conflict @param {KeyReplicas} found @param {() => void} onRepeated */
export function repeatWrite(subject, conflict, found, onRepeated) {
  let version = subject.head?.version ?? '0';
  const attempts = new Attempts();
  const content = h('div.stack');
  const dialog = new Dialog('Repeat the lost write', content);
  dialog.prepare(async () => {
    const commands = await findCommands(subject, conflict.operation, (pages) => {
      render(content, h('div.state.loading', `Searching the conflict file: ${count(pages, 'page')} read`));
      return dialog.isOpen;
    });
    if (!commands) return render(content, elsewhere(found));
    const why = obstacle(commands);
    render(content,
      h('p', `This write was acknowledged at ${time(conflict.taken_ms)}, and then superseded:`),
      listed(commands),
      h('p', why || 'Repeating it applies it to the current value, as a new linearizable write.'));
    if (why) return;
    dialog.offer('Repeat', async () => {
      try {
        await attempts.apply(subject, { guard: unchangedSince(subject.key, version), writes: commands });
        onRepeated();
      } catch (error) {
        if (!(error instanceof Changed)) throw error;
        version = error.current ?? '0';
        throw new Error('the key has changed since you opened this dialog, so nothing was written. Repeat the write again to apply it to the new value.', { cause: error });
      }
    });
  });
}
