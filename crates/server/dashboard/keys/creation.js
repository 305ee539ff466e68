// The dialog that creates a key of any type. It never replaces an existing key.

import { h } from '../dom.js';
import { TYPE_NAMES } from './cells.js';
import { Dialog } from './dialog.js';
import { Attempts, Changed, conditional } from './edits.js';
import { choiceInput, expiryInput, nameInput, readAll } from './inputs.js';
import { TYPES } from './types.js';

/** @param {Bytes} key @param {Command} first the command that creates it @param {string | undefined} ttlMs @returns {Edit} */
function creation(key, first, ttlMs) {
  // This needs no permission for scripts.
  if (first[0] === 'SET') return conditional([...first, 'NX', ...(ttlMs ? ['PX', ttlMs] : [])]);
  return { guard: { read: ['EXISTS', key], expected: '0' }, writes: [first, ...(ttlMs ? [['PEXPIRE', key, ttlMs]] : [])] };
}

/** @param {string} db @param {(key: Bytes) => void} onCreated */
export function createKey(db, onCreated) {
  const name = nameInput('Name');
  const type = choiceInput('Type', TYPE_NAMES);
  const expiry = expiryInput();
  const attempts = new Attempts();
  // Each type keeps what was typed for it.
  const forms = new Map(Object.entries(TYPES).map(([id, { add }]) => [id, { add, inputs: add.inputs() }]));
  const chosen = () => /** @type {{ add: Addition, inputs: Input[] }} */ (forms.get(type.read()[0]));
  const content = h('div.stack');
  const showForm = () => content.replaceChildren(...chosen().inputs.map(({ element }) => element));
  type.element.addEventListener('change', showForm);
  showForm();
  new Dialog(`New key in database ${db}`, name.element, type.element, content, expiry.element).offer('Create', async () => {
    const [key] = name.read();
    if (key === '') throw new Error('the key needs a name');
    const { add, inputs } = chosen();
    const [first] = add.edit(key, readAll(inputs)).writes;
    await attempts.apply({ db, key, refresh() {} }, creation(key, first, expiry.read()[0])).catch((error) => {
      throw error instanceof Changed ? new Error('a key with this name exists already, so nothing was written.') : error;
    });
    onCreated(key);
  });
}
