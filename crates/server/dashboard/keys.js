// The Keys view: a search by prefix, and the replicas of the selected key.
//
// The URL holds the prefix, database and key, percent-encoded as bytes, so it can be shared.

import { asFailure, request } from './api.js';
import { byId, field, h, render } from './dom.js';
import { identity } from './identity.js';
import { keyList } from './key-list.js';
import { Poll } from './poll.js';
import { replicaComparison } from './replicas.js';
import { decodeKey, encodeKey, text } from './text.js';
import { Panel, button, state } from './widgets.js';

const DATABASES = 16;
const PAGE_KEYS = 50;
/** A rare prefix gives many empty pages. The search then pauses, to limit its cost. */
const MAX_REQUESTS = 5;
/** The second step keeps the search working without a quorum. */
const LADDER = encodeURIComponent('linearizable;250ms,eventual');

const [list, detail] = [new Panel('key-list'), new Panel('key')];
const [prefixField, databaseField, across] = [field('prefix'), field('database'), field('across')];
/** @type {KeyQuery} */
let query = { prefix: '', db: '' };
/** @returns {FoundKeys} */
const nothing = () => ({ keys: [], cursor: '', isRestricted: false });
let found = nothing();
let wanted = PAGE_KEYS;
let isSearching = false;

/** @param {Partial<typeof query>} changes */
const address = (changes) => `#/keys?${Object.entries({ ...query, ...changes })
  .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${value}`)).join('&')}`;

/** Behind a load balancer, a node of an earlier version may reject `details`.
 * @param {string} path @returns {Promise<KeyPage>} */
const requestPage = (path) => request(`${path}&details=true`)
  .catch((error) => (asFailure(error).status === 400 ? request(path) : Promise.reject(error)));

async function nextPage() {
  const [{ prefix, db }, start] = [query, found];
  let { keys, cursor, isRestricted } = start;
  for (let sent = 0; cursor !== null && keys.length < wanted && sent < MAX_REQUESTS && found === start; sent++) {
    const from = cursor && `&cursor=${encodeURIComponent(cursor)}`;
    const page = await requestPage(`kvs/?prefix=${prefix}&db=${db}&limit=${PAGE_KEYS}&consistency=${LADDER}${from}`);
    keys = [...keys, ...page.keys.map((entry) => ({ ...entry, readAt: Date.now() }))];
    cursor = page.cursor;
    isRestricted ||= page.restricted === true;
  }
  return { keys, cursor, isRestricted };
}

/** It repeats only until it succeeds. */
const listPoll = new Poll(nextPage, (result) => {
  found = result;
  isSearching = false;
  listPoll.stop();
  showList();
}, list, () => 5000);

/** @param {boolean} isNew */
function search(isNew) {
  if (isNew) found = nothing();
  wanted = found.keys.length + PAGE_KEYS;
  isSearching = true;
  if (isNew) list.loading();
  else showList();
  if (identity?.databases.length !== 0) return listPoll.start();
  listPoll.stop();
  list.show(state('This user may not list keys', 'Enter the name of a key, and open it as an exact key.'));
}

function showList() {
  const more = button(isSearching ? 'Searching…' : 'Load more', () => isSearching || search(false));
  list.show(keyList(found, query, (key) => address({ key }), more));
}

/** Counts the expiries down. It sends no request. */
const clockPoll = new Poll(async () => {}, () => isSearching || showList(), list, () => 5000);

const keyPoll = new Poll(
  () => request(`admin/replicas/?key=${query.key}&db=${query.db}${across.checked ? '&across_faults=true' : ''}`),
  (replicas) => detail.show(replicaComparison(replicas)),
  detail,
  () => 2000,
);

/** @param {string} parameters */
function open(parameters) {
  const given = Object.fromEntries(parameters.split('&').map((pair) => pair.split(/=(.*)/)));
  /** @param {string} encoded */
  const normal = (encoded) => encodeKey(decodeKey(encoded));
  const before = query;
  query = {
    prefix: normal(given.prefix ?? ''),
    db: String(Number.parseInt(given.db ?? identity?.databases[0]) || 0),
    key: given.key && normal(given.key),
  };
  if (query.prefix !== before.prefix || query.db !== before.db || !parameters) {
    prefixField.value = decodeKey(query.prefix).text;
    databaseField.value = query.db;
    search(true);
  } else if (isSearching) search(found.cursor === '');
  else showList();
  clockPoll.start();

  render(byId('key-name'), query.key === undefined ? 'Replicas' : text(decodeKey(query.key)));
  if (query.key === undefined) {
    keyPoll.stop();
    detail.show(state('No key is selected', 'Select a key to compare its value on each replica.'));
    return;
  }
  keyPoll.start();
  if (query.key === before.key && query.db === before.db) return;
  detail.loading();
  // In a narrow window, the key is below the list.
  if (byId('key-card').offsetLeft === byId('keys').offsetLeft) byId('key-name').focus();
}

/** @param {Event} event */
function submit(event) {
  event.preventDefault();
  const [prefix, db] = [encodeKey({ text: prefixField.value }), databaseField.value];
  if (prefix === query.prefix && db === query.db) search(true);
  else location.hash = address({ prefix, db, key: db === query.db ? query.key : undefined });
}

render(databaseField, Array.from({ length: DATABASES }, (_, index) => h('option', index)));
byId('search').addEventListener('submit', submit);
databaseField.addEventListener('change', submit);
across.addEventListener('change', () => keyPoll.refresh());
byId('exact').addEventListener('click', () => {
  location.hash = address({ key: encodeKey({ text: prefixField.value }) });
});

/** @type {View} */
export const keys = { id: 'keys', polls: [listPoll, clockPoll, keyPoll], open };
