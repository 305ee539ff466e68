// Draws the results of a search for keys.
//
// Keys arrive in hash order. Only a complete branch is sorted, because in a sorted part the keys
// that have yet to arrive would seem not to exist.

import { toLossless, toUrl } from '../bytes.js';
import { ticking } from '../countdown.js';
import { h } from '../dom.js';
import { bytes, count, integer } from '../format.js';
import { beginning, shown } from '../text.js';
import { button, failureState, state } from '../widgets.js';
import { addressOf } from './address.js';
import { keyName, typeBadge } from './cells.js';
import { MAX_TOOLTIP_BYTES } from './limits.js';
import { Listing, entryId } from './listing.js';
import { hidesItsText, patternOf } from './pattern.js';
import { progress, searchAction } from './search.js';

/** @import { Search } from './search.js' */
/** @import { Tree } from './tree.js' */

const { compare } = new Intl.Collator('en', { numeric: true });
/** Deeper rows are not indented further. */
const MAX_INDENT = 8;

/** Prefixes come first. @param {Search<Entry>} branch */
function entriesOf(branch) {
  const named = [...branch.results.values()].map((entry) => ({ entry, name: toLossless(entry.name) }));
  named.sort((a, b) =>
    Number(!a.entry.keys) - Number(!b.entry.keys) || (branch.state === 'complete' ? compare(a.name, b.name) : 0));
  return named.map(({ entry }) => entry);
}

/** @param {string} selector @param {Bytes} id @param {number} level @param {Attributes} attributes @param {Child[]} content */
const row = (selector, id, level, attributes, ...content) =>
  h(selector, { role: 'treeitem', tabindex: -1, 'aria-level': level, 'data-id': toUrl(id), ...attributes },
    Array.from({ length: Math.min(level - 1, MAX_INDENT) }, () => h('i.indent')), content);

/** @param {Bytes} name */
const tooltip = (name) => shown(beginning(name, MAX_TOOLTIP_BYTES), { size: name.length }).textContent;

/** @param {Entry} entry @param {Child} label @param {number} level @param {KeyQuery} query */
const keyRow = ({ name, type, size, expiresAt }, label, level, query) =>
  row('a.key', entryId(false, name), level,
    { href: addressOf({ ...query, key: name }), 'aria-selected': String(name === query.key) },
    h('span.name', { title: tooltip(name) }, label),
    expiresAt && ticking('small.expiry', 'remaining', expiresAt),
    size !== undefined && h('small', bytes(size)),
    type && typeBadge(type));

/** The Delete key presses it, because the list is one tab stop. @param {Bytes} prefix @param {(prefix: Bytes) => void} remove */
function branchDeletion(prefix, remove) {
  /** @param {Event} event */
  function onclick(event) {
    event.stopPropagation();
    remove(prefix);
  }
  const label = `Delete the keys of ${tooltip(prefix)}`;
  return h('button.link.destructive', { type: 'button', tabindex: -1, 'aria-label': label, 'aria-keyshortcuts': 'Delete', onclick }, 'Delete…');
}

/** The last row of a branch that is incomplete or empty. @param {Tree} tree @param {Bytes} prefix @param {number} level */
function endRow(tree, prefix, level) {
  const branch = tree.branchAt(prefix);
  if (!branch || (branch.state === 'complete' && branch.results.size > 0)) return null;
  const [label, onclick] = searchAction(branch, tree.update) ?? [];
  const ends = { complete: 'No keys', full: 'There are more keys. Search for a longer prefix.' };
  return row('div.end', `e${prefix}`, level, { onclick },
    h('small.name', branch.failure?.message ??
      (branch.state === 'complete' || branch.state === 'full' ? ends[branch.state] : progress(branch, tree.total))),
    label && h('b', label));
}

/** @param {Tree} tree @param {Bytes} prefix @param {number} level @param {KeyQuery} query @param {ListActions} actions @returns {Child[]} */
function rowsOf(tree, prefix, level, query, actions) {
  const branch = tree.branchAt(prefix);
  if (!branch) return [];
  return entriesOf(branch).map((entry) => {
    const { name, keys } = entry;
    const label = keyName((level > 1 && name.slice(prefix.length)) || name);
    if (!keys) return keyRow(entry, label, level, query);
    const isOpen = tree.opened.has(name);
    return [
      row('div.prefix', entryId(true, name), level, { 'aria-expanded': String(isOpen), onclick: () => tree.toggle(name) },
        h('span.name', { title: tooltip(name) }, label), h('small', integer(keys), branch.state !== 'complete' && '+'),
        isOpen && actions.remove && branchDeletion(name, actions.remove)),
      isOpen && [rowsOf(tree, name, level + 1, query, actions), endRow(tree, name, level + 1)],
    ];
  });
}

/** @param {boolean} isRestricted @param {KeyQuery} query */
function nothingFound(isRestricted, { match, type }) {
  if (isRestricted) return state('No readable keys', 'This user may read only some keys. Others may exist.');
  return state('No keys', match || type ? 'No key in this database matches the search.' : 'This database is empty.');
}

/** How the search has read a text that is also a pattern. @param {Tree} tree @param {KeyQuery} query */
function reading(tree, query) {
  if (tree.query.match !== query.match) return h('p.note', 'No key matches this as a pattern, so it was searched as literal text.');
  return hidesItsText(query.match) && h('p.note', 'This was read as a pattern. ',
    h('a', { href: addressOf({ ...query, match: patternOf(query.match) }) }, 'Search for the literal text'));
}

/** @param {Tree} tree @param {KeyQuery} query @param {ListActions} actions @returns {Child} */
export function treeRows(tree, query, actions) {
  const { root } = tree;
  const isRestricted = root.source instanceof Listing && root.source.isRestricted;
  const isComplete = root.state === 'complete';
  const outdated = root.source instanceof Listing && root.source.mayBeOutdated &&
    h('p.note', 'Listed at eventual: may be outdated.');
  const { listedAt } = tree;
  const age = listedAt !== null && h('p.note', 'Listed ', ticking('span', 'elapsed', listedAt), '. Counts and new keys are not updated. ',
    button('Refresh', actions.refresh, { class: 'link' }));
  if (tree.hasFoundNothing) return [nothingFound(isRestricted, query), outdated, age];
  const keys = [...root.results.values()].reduce((sum, entry) => sum + (entry.keys ?? 1), 0);
  const action = searchAction(root, tree.update);
  return [
    h('div.row.tally',
      h('span', { role: 'status' }, count(keys, 'key'), !isComplete && ' so far'),
      h('span.grow', !isComplete && progress(root, tree.total)),
      action && button(...action, { class: 'small' })),
    h('div', root.results.size > 0 &&
      h('div.tree', { role: 'tree', 'aria-label': 'Keys' }, rowsOf(tree, tree.prefix, 1, query, actions))),
    h('div', root.results.size > 0 && actions.remove &&
      button('Delete these keys…', () => actions.remove?.(tree.prefix), { class: 'link destructive' })),
    reading(tree, query),
    root.failure && failureState(root.failure),
    root.state === 'paused' && h('p.note', 'The list is incomplete and in no order.'),
    root.state === 'full' && h('p.note', 'The list is incomplete, and can hold no more. Narrow the search.'),
    outdated,
    age,
    isRestricted && h('p.note', 'Keys that this user may not read are not listed.'),
  ];
}
