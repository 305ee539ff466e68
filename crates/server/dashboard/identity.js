// The user, what it may do, and the cluster's name. Every user may request them.

import { connection, request } from './api.js';
import { mayRun } from './commands.js';
import { Poll } from './poll.js';

/** The commands behind each control that does not depend on a chosen key. */
const FEATURES = {
  faults: ['QUARTET FAULT'],
  hotKeys: ['HOTKEYS GET'],
  tracking: ['HOTKEYS START METRICS 1 CPU', 'HOTKEYS STOP'],
  shardReplicas: ['QUARTET REPLICA dashboard:0'],
  playground: ['QUARTET STATUS', 'QUARTET FAULT', 'QUARTET REPLICA playground:fruit', 'GET playground:fruit',
    'SET playground:fruit -', 'DEL playground:fruit', 'INCR playground:counter', 'SMEMBERS playground:set',
    'SADD playground:set -', 'LRANGE playground:list 0 -1', 'RPUSH playground:list -'],
};

/** Null until the node has returned it. Earlier versions never do. @type {Identity | null} */
export let identity = null;
/** The commands of `FEATURES` that the user may not run. @type {string[]} */
let denied = [];
/** Called after each request, even a failed one. @type {Set<() => void>} */
export const identityListeners = new Set();

/** Whether to request `admin/NAME`. The node logs each denial. @param {string} name */
export const mayRead = (name) => identity?.reports.includes(`/admin/${name}`) ?? true;

/** @param {keyof typeof FEATURES} feature */
export const mayUse = (feature) => !FEATURES[feature].some((line) => denied.includes(line));

export const mayViewCluster = () => ['status', 'doctor', 'activity', 'slowlog'].some(mayRead);

/** Changes whenever the views have to be opened again. */
export const permissions = () =>
  JSON.stringify([identity?.user, identity?.reports, identity?.databases, identity?.has_writable_keys, denied]);

const notify = () => identityListeners.forEach((listener) => listener());

async function load() {
  /** @type {Identity} */
  const user = await request('whoami');
  const lines = Object.values(FEATURES).flat();
  // A proxy may reject commands, and the Cluster view works without them.
  const allowed = await mayRun('0', lines.map((line) => line.split(' '))).catch(() => null);
  return { user, forbidden: allowed ? lines.filter((_, index) => !allowed[index]) : denied };
}

/** It runs in every view, so it also detects that the node or the login works again. */
export const identityPoll = new Poll(
  load,
  ({ user, forbidden }) => {
    identity = user;
    denied = forbidden;
    notify();
  },
  { fail: notify },
  () => (connection.state === 'offline' ? 2000 : 10_000),
);
identityPoll.loginRetryMs = 30_000;
