// The Keys view: a search on the left, and the selected key on the right.

import { byId } from '../dom.js';
import { permissions } from '../identity.js';
import { Poll } from '../poll.js';
import { addressWith, parseAddress } from './address.js';
import { creatableTypes, createKey } from './creation.js';
import { closeDetail, openDetail } from './detail.js';
import { allowDeletion, closeFinder, openFinder, searchAgain, updateRow } from './finder.js';
import { rightsToWrite } from './rights.js';

const RIGHTS_POLL_MS = 30_000;

let query = parseAddress('');
/** What the user may do with at least some keys of the database. @type {Rights} */
let may = () => false;
/** The database and the permissions that `may` is for. */
let scope = '';

/** @param {Rights} rights */
function offer(rights) {
  may = rights;
  byId('new-key').hidden = creatableTypes(may).length === 0;
  allowDeletion(may('DEL'));
}

const rightsPoll = new Poll(() => rightsToWrite(query.db), offer, { fail() {} }, () => RIGHTS_POLL_MS);

/** @param {string} parameters */
function open(parameters) {
  query = parseAddress(parameters);
  openFinder(query);
  openDetail(query, updateRow);
  if (scope === query.db + permissions()) return;
  scope = query.db + permissions();
  offer(() => false);
  rightsPoll.start();
}

function stop() {
  closeFinder();
  closeDetail();
  rightsPoll.stop();
  scope = '';
}

byId('new-key').addEventListener('click', () => createKey(query.db, may, (key) => {
  // The address has to change first, so that the search reveals the key.
  history.pushState(null, '', addressWith({ key }));
  dispatchEvent(new HashChangeEvent('hashchange'));
  searchAgain();
}));

/** @type {View} */
export const keys = { id: 'keys', polls: [{ stop }], open };
