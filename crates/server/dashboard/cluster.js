// The Cluster view: its panels, which of them the user may see, and how often each is updated.

import { activityPath, showActivity } from './activity.js';
import { byOutcome, request } from './api.js';
import { diagram } from './diagram.js';
import { byId, h, render } from './dom.js';
import { showFaults } from './faults.js';
import { figures } from './figures.js';
import { findings } from './findings.js';
import { mayRead, mayUse, mayViewCluster } from './identity.js';
import { memoryTable } from './memory.js';
import { nodeTable } from './nodes.js';
import { Poll } from './poll.js';
import { shardPolls, shardsPanel, showShards } from './shards.js';
import { slowLog, slowLogOrder, slowLogPath } from './slowlog.js';
import { members, slowdown, status } from './status.js';
import { Panel, missingNodes, state } from './widgets.js';

const [health, links, nodes, activity, memory, slow] =
  ['findings', 'links', 'nodes', 'activity', 'memory', 'slowlog'].map((id) => new Panel(id));
const slowly = () => 10_000 * slowdown();
const activityMs = () => 2000 * Math.max(1, members().length / 6);

/** Findings need the status for their hosts, and it can arrive later. @type {(() => void) | null} */
let showHealth = null;
/** @type {Resources[]} */
let resources = [];
let nodeStates = '';
let hasStatus = false;

/** @type {Promise<any>} */
let lastSurvey = Promise.resolve();

/** These requests collect every node's status. They take turns, so that neither delays the other
 * past its deadline. @param {string} path */
const survey = (path) => (lastSurvey = lastSurvey.catch(() => {}).then(() => request(path)));

const healthPoll = new Poll(() => survey('admin/doctor'), (data) => {
  const at = Date.now();
  showHealth = () => health.show(findings(data.findings, data.notes ?? [], at));
  showHealth();
}, {
  fail(failure) {
    showHealth = null;
    health.fail(failure);
  },
}, slowly);

/** @param {Resources[]} latest */
function showNodes(latest) {
  resources = latest;
  if (!status || !hasStatus) return;
  // The figures of a node that has since failed are outdated.
  const current = resources.filter(({ node }) =>
    members().some(({ id, state }) => id === node && ['up', 'stopping'].includes(state)));
  nodes.show(figures(status, current), nodeTable(status, current));
  const missing = members().filter(({ id }) => !current.some(({ node }) => node === id));
  memory.show(memoryTable(current),
    current.length > 0 && missingNodes(missing.map(({ id }) => ({ node: id, error: 'it has not reported its memory' }))));
}

const resourcesPoll = new Poll(
  () => survey('admin/nodes'),
  (/** @type {{ nodes: (Resources | NodeError)[] }} */ data) => showNodes(byOutcome(data.nodes)[0]),
  { fail: (failure) => failure.status === 0 || showNodes([]) },
  slowly,
);

const activityPoll = new Poll(
  () => request(activityPath(activityMs())),
  (data) => showActivity(activity, data, activityMs()),
  activity,
  activityMs,
);
const slowLogPoll = new Poll(() => request(slowLogPath()), (data) => slow.show(slowLog(data.nodes)), slow, slowly);
slowLogOrder.addEventListener('change', () => slowLogPoll.refresh());

const PARTS = [
  { name: 'health checks', report: 'doctor', panels: [health], polls: [healthPoll] },
  { name: 'nodes and shards', report: 'status', panels: [nodes, shardsPanel, memory], polls: [resourcesPoll, ...shardPolls] },
  { name: 'activity', report: 'activity', panels: [activity], polls: [activityPoll] },
  { name: 'the slow log', report: 'slowlog', panels: [slow], polls: [slowLogPoll] },
];

function open() {
  for (const { report, panels, polls } of PARTS) {
    for (const { element } of panels) element.closest('#cluster > *')?.toggleAttribute('hidden', !mayRead(report));
    polls.forEach((poll) => (mayRead(report) ? poll.start() : poll.stop()));
  }
  byId('shard-label').hidden = !mayUse('shardReplicas');
  const withheld = PARTS.filter(({ report }) => !mayRead(report)).map(({ name }) => name);
  byId('withheld').hidden = withheld.length === 0;
  render(byId('withheld'), mayViewCluster()
    ? h('p.note', `This user has no permission for ${new Intl.ListFormat('en').format(withheld)}.`)
    : h('div.card', state('This user may not monitor the cluster', h('a', { href: '#/keys' }, 'Browse keys'))));
}

/** @type {View} */
export const cluster = {
  id: 'cluster',
  polls: PARTS.flatMap(({ polls }) => polls),
  open,
  status: {
    show(latest) {
      const states = latest.nodes.map((node) => node.state).join();
      if (nodeStates && states !== nodeStates) [healthPoll, resourcesPoll].forEach((poll) => poll.refresh());
      [nodeStates, hasStatus] = [states, true];
      showFaults(latest);
      showHealth?.();
      links.show(diagram(latest));
      showNodes(resources);
      showShards();
    },
    fail(failure) {
      hasStatus = false;
      [links, nodes, shardsPanel, memory].forEach((panel) => panel.fail(failure));
    },
  },
};
