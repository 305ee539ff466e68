// The dialog that creates a key of any type. It never replaces an existing key.

import { h } from '../dom.js';
import { TYPE_NAMES } from './cells.js';
import { guardedAction } from './changes.js';
import { Dialog } from './dialog.js';
import { conditional } from './edits.js';
import { choiceInput, expiryInput, nameInput, readAll } from './inputs.js';
import { rightsOn } from './rights.js';
import { TYPES } from './types.js';

const EXISTS = 'a key with this name exists already';

/** @param {Bytes} key @param {Command} first the command that creates it @param {string | undefined} ttlMs @returns {Edit} */
function creation(key, first, ttlMs) {
  // This needs no permission for scripts.
  if (first[0] === 'SET') return conditional([...first, 'NX', ...(ttlMs ? ['PX', ttlMs] : [])], EXISTS);
  return {
    guards: [{ read: ['EXISTS', key], expected: '0', obstacle: EXISTS }],
    writes: [first, ...(ttlMs ? [['PEXPIRE', key, ttlMs]] : [])],
  };
}

/** @param {Rights} may @param {string} type */
const mayCreate = (may, type) => may(...TYPES[type].create.needs) && (type === 'string' || may('EVAL', 'EXISTS'));

/** @param {Rights} may */
export const creatableTypes = (may) => Object.keys(TYPES).filter((type) => mayCreate(may, type));

/** @param {string} db @param {Rights} may on some keys @param {(key: Bytes) => void} onCreated */
export function createKey(db, may, onCreated) {
  const name = nameInput('Name');
  const type = choiceInput('Type', Object.fromEntries(creatableTypes(may).map((id) => [id, TYPE_NAMES[id]])));
  const expiry = expiryInput();
  // Each type keeps what was typed for it.
  const forms = Object.fromEntries(Object.entries(TYPES).map(([id, { create }]) => [id, create.inputs()]));
  const content = h('div.stack');
  const hasExpiry = () => type.read()[0] === 'string' || may('PEXPIRE');
  function showForm() {
    content.replaceChildren(...forms[type.read()[0]].map(({ element }) => element));
    expiry.element.toggleAttribute('hidden', !hasExpiry());
  }
  type.element.addEventListener('change', showForm);
  showForm();
  const target = { db, key: '', refresh() {} };
  const create = guardedAction(target, 'Create anyway', async () => {
    const [[key], [id]] = [name.read(), type.read()];
    if (key === '') throw new Error('the key needs a name');
    const edit = creation(key, TYPES[id].create.command(key, readAll(forms[id])), hasExpiry() ? expiry.read()[0] : undefined);
    if (!mayCreate(await rightsOn(db, key), id)) throw new Error("this name is outside the user's key patterns. Choose another one.");
    target.key = key;
    return edit;
  });
  new Dialog(`New key in database ${db}`, name.element, type.element, content, expiry.element).offer('Create', async () => {
    await create();
    onCreated(target.key);
  });
}
