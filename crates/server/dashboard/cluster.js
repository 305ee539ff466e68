// The Cluster view: its panels and how often each is updated.

import { showActivity } from './activity.js';
import { request } from './api.js';
import { diagram } from './diagram.js';
import { findings } from './findings.js';
import { nodeTable } from './nodes.js';
import { Poll } from './poll.js';
import { shardPolls, shardsPanel, showShards } from './shards.js';
import { slowLog } from './slowlog.js';
import { members, slowdown } from './status.js';
import { Panel } from './widgets.js';

const [health, links, nodes, activity, slow] =
  ['findings', 'links', 'nodes', 'activity', 'slowlog'].map((id) => new Panel(id));
const slowly = () => 10_000 * slowdown();
const activityMs = () => 2000 * Math.max(1, members().length / 6);

const healthPoll =
  new Poll(() => request('admin/doctor'), (data) => health.show(findings(data.findings)), health, slowly);
let nodeStates = '';

const polls = [
  healthPoll,
  new Poll(() => request('admin/slowlog'), (data) => slow.show(slowLog(data.nodes)), slow, slowly),
  new Poll(
    () => request('admin/activity'),
    (data) => showActivity(activity, data, activityMs()),
    activity,
    activityMs,
  ),
  ...shardPolls,
];

/** @type {View} */
export const cluster = {
  id: 'cluster',
  polls,
  open: () => polls.forEach((poll) => poll.start()),
  status: {
    show(status) {
      const states = status.nodes.map((node) => node.state).join();
      if (nodeStates && states !== nodeStates) healthPoll.refresh();
      nodeStates = states;
      links.show(diagram(status));
      nodes.show(nodeTable(status));
      showShards();
    },
    fail: (failure) => [links, nodes, shardsPanel].forEach((panel) => panel.fail(failure)),
  },
};
