// The dialogs that show, replace, add or delete one value or element.
//
// Invariant: a dialog's main button applies only to what the user saw on opening it, however often
// it is pressed. If another client has changed that, the dialog shows what is there now, with a
// separate button that applies to it.

import { MIN_COMPARED_BYTES, difference } from '../difference.js';
import { h } from '../dom.js';
import { bytes } from '../format.js';
import { keyName } from './cells.js';
import { Conflict, Dialog } from './dialog.js';
import { Attempts, Changed, GONE } from './edits.js';
import { readAll } from './inputs.js';
import { MAX_EDITED_BYTES } from './limits.js';
import { Viewer } from './viewer.js';

/** @param {Bytes} data */
export function viewerOf(data) {
  const viewer = new Viewer();
  viewer.show({ data });
  return viewer.element;
}

/** @param {Child} title */
export const showTooLarge = (title) => new Dialog(title,
  h('p', `Values above ${bytes(MAX_EDITED_BYTES)} cannot be edited here. Use a Redis client.`));

/** @param {Bytes} current @param {Bytes} seen @returns {Child} */
const changeOf = (current, seen) => [
  Math.max(current.length, seen.length) >= MIN_COMPARED_BYTES && h('dl.change',
    h('dt', 'Before'), h('dd', difference(seen, current)), h('dt', 'Now'), h('dd', difference(current, seen))),
  viewerOf(current),
];

/**
 * The action of a dialog that makes one edit.
 * @param {Target} target
 * @param {string} override the label of the button that applies the edit despite a change
 * @param {(old: Bytes) => Edit | Promise<Edit>} editOf
 * @param {Bytes} [seen] what the edit replaces
 * @param {(current: Bytes, seen: Bytes) => Child | Promise<Child>} [describe] shows what has replaced that
 */
export function guardedAction(target, override, editOf, seen = '', describe = changeOf) {
  const attempts = new Attempts();
  /** @param {Bytes} old @param {boolean} waivesDoubts */
  async function attempt(old, waivesDoubts) {
    const edit = await editOf(old);
    try {
      await attempts.apply(target, waivesDoubts ? { ...edit, guards: edit.guards?.filter(({ doubt }) => !doubt) } : edit);
    } catch (error) {
      if (!(error instanceof Changed)) throw error;
      const { current, guard } = error;
      if (guard?.doubt) throw new Conflict(`${guard.doubt}, so nothing was written.`, override, () => attempt(old, true));
      if (guard?.obstacle || current === null) {
        throw new Error(`${guard?.obstacle ?? GONE}, so nothing was written.`, { cause: error });
      }
      throw new Conflict('another client has changed it, so nothing was written. It is now:', override,
        () => attempt(current, waivesDoubts), await describe(current, seen));
    }
  }
  return () => attempt(seen, false);
}

/**
 * @param {Subject} subject @param {Child} title @param {Bytes} seen
 * @param {(data: Bytes) => Input} inputOf @param {(old: Bytes, data: Bytes) => Edit} editOf
 */
export function replaceValue(subject, title, seen, inputOf, editOf) {
  if (seen.length > MAX_EDITED_BYTES) return showTooLarge(title);
  const input = inputOf(seen);
  const dialog = new Dialog(title, input.element);
  dialog.offer('Save', guardedAction(subject, 'Overwrite', (old) => editOf(old, input.read()[0]), seen));
  return dialog;
}

/** @param {Subject} subject @param {Collection} collection @param {Row} row */
export function deleteElement(subject, { noun, remove, cells }, row) {
  const dialog = new Dialog(`Delete this ${noun}?`,
    h('div.quoted', cells(row).map((part) => h('div', part))),
    h('p', 'This deletes it from ', keyName(subject.key), ', and cannot be undone.'));
  /** @param {Bytes} value */
  const editOf = (value) => remove.edit(subject.key, { ...row, value });
  dialog.offer('Delete', guardedAction(subject, 'Delete anyway', editOf, row.value), 'danger');
}

/** @param {Subject} subject @param {Collection} collection @param {() => void} onApplied */
export function addElement(subject, { add }, onApplied) {
  const inputs = add.inputs();
  new Dialog(['Add to ', keyName(subject.key)], inputs.map(({ element }) => element))
    .offer('Add', guardedAction(subject, 'Add anyway', () => ({ ...add.edit(subject.key, readAll(inputs)), onApplied })));
}
