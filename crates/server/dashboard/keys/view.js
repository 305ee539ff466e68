// The Keys view: a search on the left, and the selected key on the right.

import { byId } from '../dom.js';
import { addressWith, parseAddress } from './address.js';
import { createKey } from './creation.js';
import { closeDetail, openDetail } from './detail.js';
import { closeFinder, openFinder, searchAgain, updateRow } from './finder.js';

let query = parseAddress('');

/** @param {string} parameters */
function open(parameters) {
  query = parseAddress(parameters);
  openFinder(query);
  openDetail(query, updateRow);
}

byId('new-key').addEventListener('click', () => createKey(query.db, (key) => {
  // The address has to change first, so that the search reveals the key.
  history.pushState(null, '', addressWith({ key }));
  dispatchEvent(new HashChangeEvent('hashchange'));
  searchAgain();
}));

/** @type {View} */
export const keys = { id: 'keys', polls: [{ stop: closeFinder }, { stop: closeDetail }], open };
