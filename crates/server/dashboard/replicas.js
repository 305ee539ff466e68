// Shows one key as each replica holds it.
//
// The reference is the committed value of the replica that has applied the most entries. Whatever
// differs from it is highlighted.

import { byOutcome } from './api.js';
import { fromApi } from './bytes.js';
import { MIN_COMPARED_BYTES, difference } from './difference.js';
import { h } from './dom.js';
import { bytes, count, integer, time } from './format.js';
import { text } from './text.js';
import { badge, facts, scroller, table, unseen } from './widgets.js';

/** @type {Record<string, string>} */
const REASONS = {
  'strong write': 'A strong write that it had not seen',
  'newer write': 'A newer tentative write',
  floor: 'A possible write of the key or use of its request ID, which the shard no longer records exactly',
  expiry: 'An expiry that it had not seen',
  'request id': 'A different write with the same request ID',
  value: 'The value, on which the command failed',
};

const TEXTS = ['string', 'ReJSON-RL'];

/** @param {Value | null} value */
const rowIds = (value) =>
  value?.items.map((row, index) => JSON.stringify([value.type, value.type === 'list' && index, row])) ?? [];

/** Equal for equal values. @param {Value | null} value */
const fingerprint = (value) => JSON.stringify(value && [value.length, value.expires_at_ms, rowIds(value).sort()]);

/** @param {Replica[]} answers */
export const newestOf = (answers) => answers.toSorted((a, b) => b.applied - a.applied)[0];

/** @param {Replica} replica @param {Replica} newest @returns {[Tone, string]} */
export function standing({ unresolved, committed }, newest) {
  if (unresolved.length > 0) return ['warn', 'tentative'];
  const isCurrent = committed?.version === newest.committed?.version &&
    fingerprint(committed) === fingerprint(newest.committed);
  return isCurrent ? ['good', 'current'] : ['bad', 'behind'];
}

/** Whether all replicas answered with the same committed value. @param {KeyReplicas} found */
export function hasConverged({ replicas }) {
  const [answers, missing] = byOutcome(replicas);
  return missing.length === 0 && answers.every((replica) => standing(replica, newestOf(answers))[0] === 'good');
}

/** Whether a replica has reported only a part of a value. @param {Value} value */
const isPartial = ({ type, items, length }) =>
  items.flat().some(({ truncated }) => truncated) || (!TEXTS.includes(type) && items.length < length);

/** Where a long text differs from the reference, if it does. @param {Value} value @param {Value | null} reference */
function textDifference(value, reference) {
  if (!TEXTS.includes(value.type) || reference?.type !== value.type) return null;
  const [own, other] = [value, reference].map(({ items }) => fromApi(items[0][0]));
  return own !== other && own.length >= MIN_COMPARED_BYTES ? difference(own, other) : null;
}

/** @param {string} label @param {Value | null} value @param {Value | null} reference @param {boolean} mayDiffer */
function valueBox(label, value, reference, mayDiffer) {
  if (!value) return h('div.value', h(reference ? 'mark' : 'span', h('i', 'no such key')));
  const [own, expected] = [rowIds(value), new Set(rowIds(reference))];
  const isText = TEXTS.includes(value.type);
  const excerpt = textDifference(value, reference);
  const rows = value.items.map((row, index) => {
    const cells = row.map((cell) => h(excerpt || expected.has(own[index]) ? 'span' : 'mark', text(cell)));
    if (isText) return cells;
    const [first, ...rest] = value.type === 'list' ? [h('small', index), ...cells] : cells;
    return h('tr', h('td', first), rest.length > 0 && h('td',
      rest.map((cell, at) => [at > 0 && (at % 2 ? h('small', ' = ') : h('br')), cell])));
  });
  const lacking = !isText && reference?.type === value.type ? reference.length - value.length : 0;
  const unseenPart = own.every((id) => expected.has(id))
    ? 'The part that is shown is the same. Any difference lies beyond it.'
    : 'The rest is not compared.';
  return h('div.value',
    excerpt,
    mayDiffer && isPartial(value) && h('p.unseen-part', h('mark', unseenPart)),
    scroller(label, isText ? rows : h('table', h('tbody', rows))),
    !isText && rows.length < value.length && h('p.note', `The first ${rows.length} of ${integer(value.length)}`),
    lacking > 0 && h('p.note', h('mark', `${integer(lacking)} fewer than the newest replica`)));
}

/** @param {Replica} replica @param {Replica} newest @param {number | null} leader */
function replicaCard(replica, newest, leader) {
  const { node, visible, committed, unresolved, applied } = replica;
  let [tone, label] = standing(replica, newest);
  // Without the leader's answer, a newer value may exist.
  if (tone === 'good' && leader === null) [tone, label] = ['info', 'unconfirmed'];
  const size = visible && (TEXTS.includes(visible.type) ? bytes(visible.length) : count(visible.length, 'element'));
  return h(`li.replica.${tone}`,
    h('header', h('h3', `Node ${node}`), node === leader && h('small', 'leader'), badge(tone, label)),
    valueBox(`Value on node ${node}`, visible, newest.committed, standing(replica, newest)[0] !== 'good'),
    unresolved.length > 0 && [
      h('h4', count(replica.unresolved_count, 'unresolved write'),
        replica.unresolved_count > unresolved.length && `; the newest ${unresolved.length}`),
      scroller(`Unresolved writes on node ${node}`, h('ul', unresolved.map((write) =>
        h('li', text(write.write), h('small', ` ${write.operation}, ${time(write.taken_ms)}`))))),
      h('h4', 'Committed value'),
      valueBox(`Committed value on node ${node}`, committed, newest.committed, committed?.version !== newest.committed?.version),
    ],
    facts([
      ['Type', visible ? `${visible.type}, ${size}` : '–'],
      ['Version', committed ? h('code', committed.version) : '–'],
      ['Expires', visible?.expires_at_ms ? time(visible.expires_at_ms) : visible ? 'never' : '–'],
      ['Applied', `${integer(applied)}${replica.applied_at_ms ? ` at ${time(replica.applied_at_ms)}` : ''}`],
    ]));
}

/** The conflict records of all replicas, newest first. @param {KeyReplicas} found */
export function conflictsOf({ replicas }) {
  const all = byOutcome(replicas)[0].flatMap((replica) => replica.conflicts);
  return [...new Map(all.map((entry) => [entry.operation, entry])).values()].sort((a, b) => b.decided_ms - a.decided_ms);
}

/** How many records the replicas have, of which they report only the newest. @param {KeyReplicas} found */
export const conflictCount = (found) =>
  Math.max(conflictsOf(found).length, ...byOutcome(found.replicas)[0].map((replica) => replica.conflict_count ?? 0));

/** @param {{ what: string }} winner */
export const lostTo = ({ what }) => REASONS[what] ?? what;

/** @param {KeyReplicas} found @param {Child} link to all records @param {(conflict: Conflict) => Child} [action] */
export function conflictLog(found, link, action) {
  const conflicts = conflictsOf(found);
  const total = conflictCount(found);
  const rows = conflicts.map((entry) => [
    [text(entry.write), h('code.below', entry.operation)],
    [lostTo(entry.superseded_by), h('code.below', entry.superseded_by.operation)],
    time(entry.taken_ms),
    time(entry.decided_ms),
    ...(action ? [action(entry)] : []),
  ]);
  const columns = ['Superseded write', 'Lost to', 'Accepted', 'Resolved', ...(action ? [unseen('Actions')] : [])];
  return rows.length > 0 && h('div.conflicts', h('h3', 'Conflict records'),
    h('p.note', total > rows.length
      ? [badge('warn', 'Incomplete'), `The newest ${rows.length} of ${integer(total)}. `]
      : 'Replicas keep only recent records. ', link),
    table('Conflict records', columns, rows));
}

/** The leader, if it has answered. @param {KeyReplicas} found */
export const leaderOf = ({ replicas, leader }) => byOutcome(replicas)[0].find(({ node }) => node === leader)?.node ?? null;

/** Whether the replicas that answered have the same committed value. @param {KeyReplicas} found */
export const answersAgree = (found) => hasConverged({ ...found, replicas: byOutcome(found.replicas)[0] });

/** @param {KeyReplicas} found */
export function verdict(found) {
  const [answers, missing] = byOutcome(found.replicas);
  return [
    answers.length > 1 && (answersAgree(found)
      ? badge('good', `${answers.length} replicas agree`)
      : badge('warn', 'The replicas differ')),
    missing.length > 0 && badge('bad', `${missing.length} did not answer`),
  ];
}

/** @param {KeyReplicas} found */
export function replicaCards(found) {
  const newest = newestOf(byOutcome(found.replicas)[0]);
  return h('ul.replicas', found.replicas.map((replica) => 'error' in replica
    ? h('li.replica.plain', h('header', h('h3', `Node ${replica.node}`), badge('bad', 'no answer')),
      h('p.note', replica.error))
    : replicaCard(replica, newest, leaderOf(found))));
}

/** @param {KeyReplicas} found */
export const replicaComparison = (found) => [
  h('p.verdict', h('span', { role: 'status' }, verdict(found)), `Slot ${found.slot} in shard ${found.shard}`),
  replicaCards(found),
  conflictLog(found, h('a', { href: '#/lost' }, 'All lost writes')),
];
