// The grid of shards by nodes, one page at a time, and the replica moves.

import { request } from './api.js';
import { byId, field, h, render } from './dom.js';
import { safeAdvice } from './faults.js';
import { integer } from './format.js';
import { Poll } from './poll.js';
import { selectedShard, shardPoll } from './shard.js';
import { members, slowdown, status } from './status.js';
import { Panel, badge, button, failureState, scroller, sentence, state } from './widgets.js';

const PAGE_SHARDS = 64;
const MAX_LISTED_MOVES = 5;
/** A busy replica is always a few entries behind. */
const LAG_ENTRIES = 100;
const ROLES = {
  leader: 'Leader',
  voter: 'Follower',
  arriving: 'Learner or moving in',
  leaving: 'Moving out',
  lagging: 'Lagging or rebuilding',
  silent: 'Unreachable',
};

export const shardsPanel = new Panel('shards');
const [filter, number] = [field('shard-filter'), field('shard-number')];
let page = 0;

/** @param {Shard} shard @param {Member} node @returns {keyof typeof ROLES | null} */
function role({ replicas, followers, next, leader, rebuilding, local }, { id, state }) {
  if (!replicas.includes(id)) return next?.includes(id) ? 'arriving' : null;
  if (state !== 'up' && state !== 'stopping') return 'silent';
  if (id === status?.node && (rebuilding || (local?.lag ?? 0) >= LAG_ENTRIES)) return 'lagging';
  if (next && !next.includes(id)) return 'leaving';
  if (id === leader) return 'leader';
  return followers.includes(id) ? 'arriving' : 'voter';
}

/** @param {Shard} shard */
const isUnsettled = (shard) => shard.leader === null || shard.next !== null ||
  members().some((node) => ['silent', 'lagging'].includes(role(shard, node) ?? ''));

/** @param {Shard[]} shards */
function grid(shards) {
  const selected = selectedShard();
  /** @param {Shard} shard */
  const column = ({ shard }) => ({
    class: shard === selected && 'selected',
    onclick() {
      number.value = shard === selected ? '' : String(shard);
      number.dispatchEvent(new Event('input'));
    },
  });
  // Only every fourth number fits above narrow columns.
  const isLabelled = (/** @type {number} */ index) => shards.length <= 32 || index % 4 === 0;
  return scroller('Shards by node', h('table.grid',
    h('thead', h('tr', h('th', { scope: 'col' }, 'Shard'), shards.map((shard, index) =>
      h('th', { scope: 'col', ...column(shard) },
        h(isLabelled(index) ? 'span' : 'span.unseen', shard.shard),
        shard.leader === null && h('b', { role: 'img', 'aria-label': 'no leader' }, '!'))))),
    h('tbody', members().map((node) => h('tr', h('th', { scope: 'row' }, `Node ${node.id}`), shards.map((shard) => {
      const kind = role(shard, node);
      const title = kind && `Shard ${shard.shard} on node ${node.id}: ${ROLES[kind]}`;
      return h('td', column(shard), kind ? h(`i.cell.${kind}`, { role: 'img', title }) : h('i.cell'));
    }))))));
}

export function showShards() {
  if (!status) return;
  const shards = filter.checked ? status.shards.filter(isUnsettled) : status.shards;
  const pages = Array.from({ length: Math.ceil(shards.length / PAGE_SHARDS) }, (_, index) =>
    shards.slice(index * PAGE_SHARDS, (index + 1) * PAGE_SHARDS));
  page = Math.max(0, Math.min(page, pages.length - 1));
  number.max = String(status.shards.length - 1);
  const lag = Math.max(0, ...status.shards.map((shard) => shard.local?.lag ?? 0));
  const moving = status.shards.filter((shard) => shard.next).length;
  const leaderless = status.shards.filter((shard) => shard.leader === null).length;
  shardsPanel.show(
    h('div.pages', pages.length > 1 && pages.map((part, index) =>
      button(
        [`${part[0].shard}–${part.at(-1)?.shard}`,
          part.some(isUnsettled) && h('b', { role: 'img', 'aria-label': 'moving or degraded' }, '!')],
        () => {
          page = index;
          showShards();
        },
        { 'aria-pressed': String(index === page) },
      ))),
    pages.length ? grid(pages[page]) : state('No shard is moving or degraded'),
    h('ul.legend',
      Object.entries(ROLES).map(([kind, name]) => h('li', h(`i.cell.${kind}`), name)),
      h('li.end',
        leaderless > 0 && badge('bad', `${integer(leaderless)} without a leader`),
        moving > 0 && badge('info', `${integer(moving)} moving`),
        `Largest lag on this node: ${integer(lag)}`)));
}

/** @param {Child} content */
function showMoves(content) {
  byId('moves').hidden = !content;
  render(byId('moves'), h('h3', 'Replica moves'), content);
}

/** @param {Plan} plan */
function moves({ now, next, blocked, paused }) {
  /** @type {[Tone, string, string[]][]} */
  const groups = [
    ['warn', 'paused', paused ? ['An operator has paused replica moves.'] : []],
    ['warn', 'blocked', blocked.map(safeAdvice)],
    ['info', 'moving', now],
    ['plain', 'planned', next],
  ];
  const items = groups.flatMap(([tone, name, lines]) => [
    ...lines.slice(0, MAX_LISTED_MOVES),
    ...(lines.length > MAX_LISTED_MOVES ? [`${integer(lines.length - MAX_LISTED_MOVES)} more.`] : []),
  ].map((line) => h('li', badge(tone, name), sentence(line))));
  return items.length > 0 && h('ul', items);
}

/** Planning costs the node CPU time, so a settled cluster is not asked. */
const mayMove = () => status?.moves_paused || status?.shards.some((shard) => shard.next) ||
  members().some((node) => node.state !== 'up' || node.leaving !== 'no' || node.replicas === 0);

export const shardPolls = [
  shardPoll,
  new Poll(
    async () => mayMove() && moves(await request('admin/members')),
    showMoves,
    { fail: (failure) => failure.status === 0 || showMoves(failureState(failure)) },
    () => 5000 * slowdown(),
  ),
];

filter.addEventListener('change', showShards);
number.addEventListener('input', () => {
  const selected = selectedShard();
  if (selected !== null && !filter.checked) page = Math.floor(selected / PAGE_SHARDS);
  showShards();
});
