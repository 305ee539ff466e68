// The table of a collection's elements, with the buttons that the user's permissions allow.

import { toLossless } from '../bytes.js';
import { h } from '../dom.js';
import { beginning } from '../text.js';
import { button, table, unseen } from '../widgets.js';
import { cell, keyName } from './cells.js';
import { deleteElement, replaceValue, viewerOf } from './changes.js';
import { Dialog } from './dialog.js';
import { isJson } from './json.js';
import { MAX_CELL_BYTES } from './limits.js';
import { NOTATIONS } from './notations.js';
import { Reader } from './redis.js';

/** How much of an element's name the label of a button has. */
const LABEL_BYTES = 40;

/** Whether a cell shows a value in part, with escapes, or without its structure. @param {Bytes} data */
const needsViewer = (data) => data.length > MAX_CELL_BYTES || NOTATIONS.Text.write(data, true) === null || isJson(toLossless(data));

/** Shows a field whose value the table has not loaded. @param {Subject} subject @param {Child} title @param {Bytes} name */
function showLongField({ db, key }, title, name) {
  const content = h('div', h('div.state.loading', 'Loading…'));
  new Dialog(title, content).prepare(async () => {
    const [value] = await new Reader(db).read(['HGET', key, name]).finally(() => content.replaceChildren());
    if (value === null) throw new Error('it no longer exists.');
    content.append(viewerOf(value));
  });
}

/** @param {Subject} subject @param {Collection} collection @param {Row[]} rows */
export function elementTable(subject, collection, rows) {
  const { noun, change, remove, show, contentOf = ({ value }) => value } = collection;
  const { key, may } = subject;
  const mayChange = change && may(...change.needs);
  const mayRemove = may(...remove.needs);

  /** @param {Row} row */
  function actions(row) {
    const name = NOTATIONS.Escaped.write(beginning(row.id, LABEL_BYTES), true);
    /** @param {string} verb */
    const title = (verb) => [`${verb} ${noun} `, cell(row.id), ' of ', keyName(key)];
    /** @param {string} verb @param {() => void} act */
    const action = (verb, act) => button(verb, act, { class: 'link', 'aria-label': `${verb} ${noun} ${name}` });
    const removal = () => action('Delete', () => deleteElement(subject, collection, row));
    if (row.unloadedBytes) {
      return h('span.actions',
        may('HGET') && action('View', () => showLongField(subject, title('View'), row.id)),
        mayRemove && may('HEXISTS', 'DESCRIBE') && removal());
    }
    return h('span.actions',
      (show || needsViewer(contentOf(row))) && action('View', () => (show ? show(row) : new Dialog(title('View'), viewerOf(contentOf(row))))),
      mayChange && action('Edit', () =>
        replaceValue(subject, title('Edit'), row.value, change.input, (value, data) => change.edit(key, { ...row, value }, data))),
      mayRemove && removal());
  }

  return table('Elements', [...collection.columns, unseen('Actions')], rows.map((row) => [...collection.cells(row), actions(row)]));
}
