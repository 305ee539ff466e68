// The details of the selected shard, with the lag of each replica.
//
// The status has only the serving node's log positions. The others come from `admin/replicas`, for
// a key that hashes to the shard.

import { byOutcome, request } from './api.js';
import { field, h } from './dom.js';
import { bytes, integer, time } from './format.js';
import { mayUse } from './identity.js';
import { Poll } from './poll.js';
import { status } from './status.js';
import { Panel, badge, facts, missingNodes, table } from './widgets.js';

const panel = new Panel('shard');
const number = field('shard-number');

const chosen = () => (mayUse('shardReplicas') ? status?.shards[number.valueAsNumber] : undefined);

export const selectedShard = () => chosen()?.shard ?? null;

/** The hash slot of an ASCII key: CRC-16/XMODEM, as in Redis Cluster. @param {string} key */
function slotOf(key) {
  let crc = 0;
  for (const character of key) {
    crc ^= character.charCodeAt(0) << 8;
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc % 16384;
}

/** @param {Shard} shard */
function keyIn({ first_slot: first, last_slot: last }) {
  for (let attempt = 0; ; attempt++) {
    const key = `dashboard:${attempt}`;
    if (slotOf(key) >= first && slotOf(key) <= last) return key;
  }
}

/** @param {Shard} shard @param {KeyReplicas} found */
function details(shard, { leader, replicas }) {
  const [answers, missing] = byOutcome(replicas);
  const newest = Math.max(...answers.map((replica) => replica.applied));
  return [
    h('h3', `Shard ${shard.shard}`),
    facts([
      ['Slots', `${shard.first_slot}–${shard.last_slot}`],
      ['Term', shard.local?.term ?? '–'],
      ['Keys', shard.local ? integer(shard.local.keys) : '–'],
      ['Memory', shard.local ? bytes(shard.local.data_bytes) : '–'],
      ['Moving to nodes', shard.next?.join(', ') ?? '–'],
    ]),
    table('Replicas of the shard', ['Replica', 'Applied index', 'Lag in entries', 'Last entry'],
      answers.map(({ node, applied, applied_at_ms: at }) => [
        [`Node ${node} `, node === leader && badge('info', 'leader')],
        integer(applied),
        integer(newest - applied),
        at ? time(at) : '–',
      ])),
    missingNodes(missing),
  ];
}

export const shardPoll = new Poll(
  async () => {
    const shard = chosen();
    return shard && details(shard, await request(`admin/replicas/?key=${keyIn(shard)}`));
  },
  (content) => panel.show(content),
  panel,
  () => 2000,
);

number.addEventListener('input', () => {
  panel.element.hidden = selectedShard() === null;
  panel.loading();
  shardPoll.refresh();
});
