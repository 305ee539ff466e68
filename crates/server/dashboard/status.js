// The node's status, which the header and the open view share.

import { request } from './api.js';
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

/** A node's address for clients, and its own host if a gateway hides that. @param {Member} node */
export function addressOf({ resp, peer }) {
  const [advertised, own] = [resp, peer].map((address) => address.replace(/:\d+$/, ''));
  return advertised === own ? resp : `${own} via ${resp}`;
}

/** The header is always a listener. Alone, it needs few updates. */
const intervalMs = () => (listeners.size > 1 ? 2000 : 10_000) * slowdown();

export const statusPoll = new Poll(
  () => request('admin/status'),
  (/** @type {Status} */ latest) => {
    status = latest;
    listeners.forEach((listener) => listener.show(latest));
  },
  { fail: (failure) => listeners.forEach((listener) => listener.fail(failure)) },
  intervalMs,
);
