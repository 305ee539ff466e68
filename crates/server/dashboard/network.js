// The playground's network: injects and heals faults, and shows the key's replicas as they change.

import { asFailure, byOutcome, request } from './api.js';
import { fromText, toUrl } from './bytes.js';
import { diagram, isCut as isDropped } from './diagram.js';
import { byId, field, h, render } from './dom.js';
import { inject } from './faults.js';
import { Poll } from './poll.js';
import { newestOf, replicaComparison, standing } from './replicas.js';
import { members, slowdown, status, statusPoll } from './status.js';
import { text } from './text.js';
import { Panel, failureState } from './widgets.js';

const CAPTION_CHARACTERS = 14;

const panel = new Panel('play-replicas');
export const keyField = field('play-key');
/** @type {KeyReplicas | null} */
let latest = null;

/** @returns {Promise<KeyReplicas>} */
export const loadReplicas = () =>
  request(`admin/replicas/?key=${toUrl(fromText(keyField.value))}&across_faults=true`);

export const replicasPoll = new Poll(loadReplicas, (found) => {
  latest = found;
  panel.show(replicaComparison(found));
  showNetwork();
}, panel, () => 1000 * slowdown());

/** @param {string} key */
export function watchKey(key) {
  keyField.value = key;
  latest = null;
  replicasPoll.refresh();
}

/** @param {() => Promise<void>} change */
async function reporting(change) {
  const failure = await change().then(() => null, asFailure);
  render(byId('fault-error'), failure && failureState(failure));
}

/** @type {DiagramControls} */
const controls = {
  link: (a, b, isCut) => reporting(() => inject(isCut ? 'heal' : 'cut', a, b)),
  node: (id, isIsolated) => reporting(async () => {
    if (!isIsolated) return inject('isolate', id);
    for (const other of members()) if (other.id !== id) await inject('heal', id, other.id);
  }),
  caption(id) {
    const [answers] = byOutcome(latest?.replicas ?? []);
    const replica = answers.find(({ node }) => node === id);
    if (!replica) return null;
    const values = replica.visible?.items.map(([first]) => text(first).textContent);
    const label = [...(values?.join(', ') ?? 'no value')];
    if (label.length > CAPTION_CHARACTERS) label.splice(CAPTION_CHARACTERS - 1, Infinity, '…');
    return { label: label.join(''), tone: standing(replica, newestOf(answers))[0] };
  },
};

/** A button for each region, if there are several. @param {Status} status */
function regionButtons(status) {
  const regions = [...new Set(members().map((node) => node.region))];
  return regions.length > 1 && h('p.centered', regions.flatMap((region) => {
    if (!region) return [];
    const outside = members().filter((node) => node.region !== region);
    const links = members().filter((node) => node.region === region).flatMap((a) => outside.map((b) => [a.id, b.id]));
    const isCutOff = links.every(([a, b]) => isDropped(status, a, b));
    const onclick = () => reporting(async () => {
      if (isCutOff) for (const link of links) await inject('heal', ...link);
      else await request('admin/faults', 'POST', { fault: 'isolate', region }).finally(() => statusPoll.refresh());
    });
    return [h('button', { type: 'button', onclick }, `${isCutOff ? 'Reconnect' : 'Cut off'} ${region}`), ' '];
  }));
}

export function showNetwork() {
  if (!status) return;
  render(byId('network'), diagram(status, controls), regionButtons(status),
    h('p.note.centered', 'Click a link to cut it, or a node to isolate it. Click again to heal.'));
}

byId('heal').addEventListener('click', () => reporting(() => inject('heal')));
keyField.addEventListener('input', () => replicasPoll.refresh());
