// The node's status, which the header and the open view share.

import { connection, request } from './api.js';
import { Poll } from './poll.js';

/** @type {Status | null} */
export let status = null;
/** @type {Set<StatusListener>} */
export const listeners = new Set();

/** The factor by which polls slow down, because their cost grows with shards and nodes. */
export const slowdown = () => Math.max(1, (status?.shards.length ?? 0) / 400, members().length / 6);

/** The nodes of the cluster, without those that were removed and hold nothing. */
export const members = () =>
  status?.nodes.filter((node) => node.leaving !== 'removed' || node.replicas > 0) ?? [];

/** The header is always a listener. Alone, it needs few updates. */
const intervalMs = () =>
  connection.state === 'offline' ? 2000 : (listeners.size > 1 ? 2000 : 10_000) * slowdown();

export const statusPoll = new Poll(
  () => request('admin/status'),
  (/** @type {Status} */ latest) => {
    status = latest;
    listeners.forEach((listener) => listener.show(latest));
  },
  { fail: (failure) => listeners.forEach((listener) => listener.fail(failure)) },
  intervalMs,
);
statusPoll.loginRetryMs = 30_000;
