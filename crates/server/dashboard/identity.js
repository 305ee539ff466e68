// The user, what it may read, and the cluster's name. Every user may request them.

import { connection, request } from './api.js';
import { Poll } from './poll.js';

/** Null until the node has returned it. Earlier versions never do. @type {Identity | null} */
export let identity = null;
/** Called after each request, even a failed one. @type {Set<() => void>} */
export const identityListeners = new Set();

/** Whether to request `admin/NAME`. The node logs each denial. @param {string} name */
export const mayRead = (name) => identity?.reports.includes(`/admin/${name}`) ?? true;

export const mayViewCluster = () => ['status', 'doctor', 'activity', 'slowlog'].some(mayRead);

const notify = () => identityListeners.forEach((listener) => listener());

/** It runs in every view, so it also detects that the node or the login works again. */
export const identityPoll = new Poll(
  () => request('whoami'),
  (/** @type {Identity} */ latest) => {
    identity = latest;
    notify();
  },
  { fail: notify },
  () => (connection.state === 'offline' ? 2000 : 10_000),
);
identityPoll.loginRetryMs = 30_000;
