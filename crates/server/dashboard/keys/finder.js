// The left part of the Keys view: the search form and its results.

import { toLossless } from '../bytes.js';
import { byId, field, h, render } from '../dom.js';
import { identity } from '../identity.js';
import { Poll } from '../poll.js';
import { state } from '../widgets.js';
import { addressOf, addressWith, isTree } from './address.js';
import { deleteKeys } from './bulk-deletion.js';
import { TYPE_NAMES } from './cells.js';
import { hidesItsText, patternIn, patternOf } from './pattern.js';
import { Tree } from './tree.js';
import { TreeFocus } from './tree-focus.js';
import { treeRows } from './tree-rows.js';

const DATABASES = 16;
const RENEWAL_MS = 5000;
/** The pause between renewals is at least this many times as long as one takes. */
const RENEWAL_PAUSE_FACTOR = 20;

const [pattern, type, database, asTree] = ['pattern', 'type', 'database', 'as-tree'].map(field);
const list = new TreeFocus(byId('key-list'));
/** @type {KeyQuery} */
let query;
/** @type {Tree | null} */
let tree = null;
/** The search for the pattern, once it has found nothing and its literal text has been tried. @type {Tree | null} */
let emptyTree = null;
let renewalMs = 0;
let mayDelete = false;

/** @param {KeyQuery} some */
const searchOf = (some) => addressOf({ ...some, key: undefined });

const mayList = () => identity?.databases.includes(Number(query.db)) ?? true;

/** @param {KeyQuery} searched @param {Set<Bytes>} opened */
function start(searched, opened) {
  tree = new Tree(searched, opened, show);
  if (query.key !== undefined) tree.reveal(query.key);
  tree.start();
}

/** Tries the literal text of a pattern without a match, and returns to the pattern if that has none either. */
function tryLiteralText() {
  if (!tree?.hasFoundNothing || !hidesItsText(query.match)) return;
  if (emptyTree) {
    tree = emptyTree;
    return;
  }
  emptyTree = tree;
  start({ ...query, match: patternOf(query.match) }, tree.opened);
}

function show() {
  tryLiteralText();
  const shown = tree;
  /** @param {Bytes} prefix */
  const remove = (prefix) => shown && deleteKeys(shown.query, prefix, () => tree && searchAgain());
  list.show(shown
    ? treeRows(shown, query, { refresh: searchAgain, remove: mayDelete ? remove : undefined })
    : state('This user may not list keys', 'Enter the name of a key, and open it as an exact key.'));
}

/** @param {boolean} isAllowed */
export function allowDeletion(isAllowed) {
  mayDelete = isAllowed;
  show();
}

const renewalPoll = new Poll(async () => {
  const started = performance.now();
  await tree?.renew();
  renewalMs = performance.now() - started;
}, () => tree?.update(), { fail: show }, () => Math.max(RENEWAL_MS, RENEWAL_PAUSE_FACTOR * renewalMs));

/** @param {Set<Bytes>} opened */
function search(opened) {
  tree?.stop();
  tree = emptyTree = null;
  if (mayList()) start(query, opened);
  show();
}

/** Runs the same search from its beginning. Open branches stay open. */
export const searchAgain = () => search(tree?.opened ?? new Set());

/** Updates the row of a key, or removes it. @param {Subject} subject @param {Entry | null} entry */
export const updateRow = ({ db, key }, entry) => db === query.db && tree?.replace(key, entry);

/** @param {KeyQuery} next */
export function openFinder(next) {
  const isNewKey = next.key !== query?.key;
  query = next;
  if (tree && mayList() && searchOf((emptyTree ?? tree).query) === searchOf(query)) {
    if (isNewKey && query.key !== undefined) tree.reveal(query.key);
    tree.update();
    return;
  }
  pattern.value = toLossless(query.match);
  type.value = query.type;
  database.value = query.db;
  asTree.checked = isTree(query);
  search(new Set());
  renewalPoll.start();
}

export function closeFinder() {
  renewalPoll.stop();
  tree?.stop();
  tree = null;
}

/** @param {Event} event */
function submit(event) {
  event.preventDefault();
  const view = event.target === asTree ? (asTree.checked ? 'tree' : 'list') : query.view;
  const key = database.value === query.db ? query.key : undefined;
  const next = { db: database.value, match: patternIn(pattern), type: type.value, view, key };
  if (searchOf(next) === searchOf(query)) searchAgain();
  else location.hash = addressOf(next);
}

render(type, h('option', { value: '' }, 'All types'),
  Object.entries(TYPE_NAMES).map(([value, name]) => h('option', { value }, name)));
render(database, Array.from({ length: DATABASES }, (_, index) => h('option', { value: index }, `Database ${index}`)));
byId('search').addEventListener('submit', submit);
for (const control of [type, database, asTree]) control.addEventListener('change', submit);
byId('exact').addEventListener('click', () => {
  location.hash = addressWith({ key: patternIn(pattern) });
});
