// The dialogs that show, replace, add or delete one value or element.
//
// If another client has changed what an edit replaces, the dialog shows what is there now. A second
// attempt then applies to that.

import { h } from '../dom.js';
import { bytes } from '../format.js';
import { cell } from './cells.js';
import { Dialog, Notice } from './dialog.js';
import { Attempts, Changed } from './edits.js';
import { readAll } from './inputs.js';
import { MAX_EDITED_BYTES } from './limits.js';
import { Viewer } from './viewer.js';

/** @param {Bytes} data */
function viewerOf(data) {
  const viewer = new Viewer();
  viewer.show({ data });
  return viewer.element;
}

/** @param {Child} title @param {Bytes} data */
export const showValue = (title, data) => new Dialog(title, viewerOf(data));

/** @param {Child} title */
export const showTooLarge = (title) => new Dialog(title,
  h('p', `Values above ${bytes(MAX_EDITED_BYTES)} cannot be edited here. Use a Redis client.`));

/**
 * The action of a dialog whose edit replaces `seen`.
 * @param {Subject} subject @param {Bytes} seen @param {(old: Bytes) => Edit} editOf
 * @param {string} again what the user can do after a change
 */
function replacing(subject, seen, editOf, again) {
  const attempts = new Attempts();
  return async () => {
    try {
      await attempts.apply(subject, editOf(seen));
    } catch (error) {
      if (!(error instanceof Changed)) throw error;
      if (error.current === null) throw new Error('it no longer exists, so nothing was written.', { cause: error });
      seen = error.current;
      throw new Notice(`another client has changed it, so nothing was written. ${again} this value:`, viewerOf(seen));
    }
  };
}

/**
 * @param {Subject} subject @param {Child} title @param {Bytes} seen
 * @param {(data: Bytes) => Input} inputOf @param {(old: Bytes, data: Bytes) => Edit} editOf
 */
export function replaceValue(subject, title, seen, inputOf, editOf) {
  if (seen.length > MAX_EDITED_BYTES) return showTooLarge(title);
  const input = inputOf(seen);
  const dialog = new Dialog(title, input.element);
  dialog.offer('Save', replacing(subject, seen, (old) => editOf(old, input.read()[0]), 'Save again to replace'));
  return dialog;
}

/** @param {Subject} subject @param {Collection} collection @param {Row} row */
export function deleteElement(subject, { noun, remove }, row) {
  const dialog = new Dialog(`Delete this ${noun}?`,
    h('p.quoted', cell(row.id), row.value !== row.id && [h('br'), cell(row.value)]),
    h('p', 'This cannot be undone.'));
  /** @param {Bytes} value */
  const editOf = (value) => remove.edit(subject.key, { ...row, value });
  dialog.offer('Delete', replacing(subject, row.value, editOf, 'Delete again to remove'), 'danger');
}

/** @param {Subject} subject @param {Collection} collection @param {() => void} onAdded */
export function addElement(subject, { noun, add }, onAdded) {
  const inputs = add.inputs();
  const attempts = new Attempts();
  new Dialog(['Add to ', cell(subject.key)], inputs.map(({ element }) => element)).offer('Add', async () => {
    await attempts.apply(subject, add.edit(subject.key, readAll(inputs))).catch((error) => {
      throw error instanceof Changed ? new Error(`this ${noun} exists already, so nothing was written.`) : error;
    });
    onAdded();
  });
}
