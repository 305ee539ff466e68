// The dialog that shows the fields of one stream entry, one at a time.

import { h } from '../dom.js';
import { integer } from '../format.js';
import { beginning } from '../text.js';
import { Dialog } from './dialog.js';
import { control } from './inputs.js';
import { MAX_CELL_BYTES, MAX_ROWS } from './limits.js';
import { NOTATIONS } from './notations.js';
import { Viewer } from './viewer.js';

/** @param {Row} row */
export function showEntry({ id, fields = [] }) {
  const viewer = new Viewer();
  const choice = control('select', {}, fields.slice(0, MAX_ROWS).map(([name], index) =>
    h('option', { value: index }, NOTATIONS.Escaped.write(beginning(name, MAX_CELL_BYTES), true))));
  const show = () => viewer.show({ data: fields[Number(choice.value)][1] });
  choice.addEventListener('change', show);
  show();
  new Dialog(`Entry ${id}`, h('label', 'Field', choice), viewer.element,
    fields.length > MAX_ROWS && h('p.note', `The first ${integer(MAX_ROWS)} of ${integer(fields.length)} fields`));
}
