// What can be done with a key of any type: changing its expiry, and deleting it.

import { ticking } from '../countdown.js';
import { h } from '../dom.js';
import { button } from '../widgets.js';
import { TYPE_NAMES, keyName } from './cells.js';
import { guardedAction } from './changes.js';
import { Dialog } from './dialog.js';
import { nullFor, stillExists, unchangedSince } from './edits.js';
import { expiryInput } from './inputs.js';
import { Reader, instantOf } from './redis.js';

/** The reply to PEXPIRETIME for an absent key. */
const ABSENT = '-2';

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

/** @param {Subject} subject @param {Head} head */
function deleteKey(subject, { type, version }) {
  const { key } = subject;
  const guards = [stillExists(key), unchangedSince(key, version, 'another client has changed the key')];
  new Dialog('Delete this key?',
    h('p.quoted', keyName(key)),
    h('p', `This deletes the whole ${TYPE_NAMES[type] ?? type} from database ${subject.db}. It cannot be undone.`))
    .offer('Delete', guardedAction(subject, 'Delete anyway', () => ({ guards, writes: [['DEL', key]] })), 'danger');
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
