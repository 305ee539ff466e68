// What can be done with a key of any type: changing its expiry, and deleting it.

import { h } from '../dom.js';
import { button } from '../widgets.js';
import { TYPE_NAMES, cell, remaining } from './cells.js';
import { Dialog } from './dialog.js';
import { Attempts, Changed, nullFor, unchangedSince } from './edits.js';
import { expiryInput } from './inputs.js';

/** The reply to PEXPIRETIME for an absent key. */
const ABSENT = '-2';

/** @param {Subject} subject @param {number} expiresAt */
function changeExpiry(subject, expiresAt) {
  const { key } = subject;
  const seconds = expiresAt < 0 ? undefined : Math.max(1, Math.ceil((expiresAt - Date.now()) / 1000));
  const input = expiryInput(seconds);
  let isEdited = false;
  input.element.addEventListener('input', () => (isEdited = true));
  const attempts = new Attempts();
  let expected = BigInt(expiresAt).toString();
  new Dialog(['Expiry of ', cell(key)], input.element, h('p.note', 'Leave it empty to keep the key.')).offer('Save', async () => {
    // The field does not count down, so its first value would postpone the expiry.
    if (seconds !== undefined && !isEdited) return;
    const [ms] = input.read();
    const guard = { read: ['PEXPIRETIME', key], expected, currentOf: nullFor(ABSENT) };
    await attempts.apply(subject, { guard, writes: [ms ? ['PEXPIRE', key, ms] : ['PERSIST', key]] }).catch((error) => {
      if (!(error instanceof Changed)) throw error;
      if (error.current === null) throw new Error('the key no longer exists.');
      expected = error.current;
      const now = Number(expected) < 0 ? 'has no expiry' : `expires ${remaining(Number(expected))}`;
      throw new Error(`another client has changed the expiry, so nothing was written. The key now ${now}. Save again to replace that.`);
    });
  });
}

/** A busy key never stays unchanged, so the second question is without a condition. @param {Subject} subject @param {Head} head */
function deleteKey(subject, { type, version }) {
  const { key } = subject;
  const attempts = new Attempts();
  const writes = [['DEL', key]];
  const dialog = new Dialog('Delete this key?',
    h('p.quoted', cell(key)),
    h('p', `This deletes the whole ${TYPE_NAMES[type] ?? type} from database ${subject.db}. It cannot be undone.`));
  dialog.offer('Delete', () => attempts.apply(subject, { guard: unchangedSince(key, version), writes }).catch((error) => {
    if (!(error instanceof Changed)) throw error;
    if (error.current === null) return;
    dialog.offer('Delete anyway', () => attempts.apply(subject, { writes }), 'danger');
    throw new Error('another client has changed the key, so it was not deleted.');
  }), 'danger');
}

/** @param {Subject} subject @param {Head} head @returns {Child} */
export function keyActions(subject, head) {
  const { may } = subject;
  const { expiresAt } = head;
  return [
    expiresAt !== undefined && may('EVAL', 'PEXPIRE', 'PERSIST') &&
      button('Set expiry', () => changeExpiry(subject, expiresAt), { class: 'small' }),
    may('EVAL', 'DESCRIBE', 'DEL') && button('Delete key', () => deleteKey(subject, head), { class: 'small destructive' }),
    !may('EVAL') && h('small', may('DEL') ? 'Some edits need the permission for EVAL' : 'Read-only'),
  ];
}
