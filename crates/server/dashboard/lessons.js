// The text and the requests of the guided tour.
//
// `near` is the leader of the key's shard and `far` is a follower, so the partition needs no
// election. Each request names the reply that the text describes.

import { alice, bob } from './clients.js';

/** @type {Record<string, string>} */
export const SUMMARIES = {
  linearizable: 'Always the latest value. Needs a quorum.',
  sequential: 'Reads can be stale, but never go back in time.',
  causal: 'Writes work without a quorum, and a session sees its own.',
  eventual: 'Any replica answers at once with what it has.',
};

/** @type {Lesson[]} */
export const LESSONS = [
  {
    title: 'One key, several replicas',
    text: () =>
      'Alice writes “apple”. A majority of the replicas, a quorum, stores it before she gets a reply. ' +
      'So Bob reads “apple” at another node.',
    async run({ near, far, ask, converge }) {
      await ask(alice, near, 'linearizable', 'SET apple', 'OK');
      await ask(bob, far, 'linearizable', 'GET', 'apple');
      await converge();
    },
  },
  {
    title: 'The network splits',
    text: ({ far }) =>
      `Node ${far} is cut off. The others still form a quorum, so Alice can write “banana”. Node ${far} ` +
      'keeps “apple”. What can Bob do there? That depends on the level.',
    async run({ near, far, ask, inject }) {
      await inject('isolate', far);
      await ask(alice, near, 'linearizable', 'SET banana', 'OK');
    },
  },
  {
    level: 'linearizable',
    title: 'The latest value, or an error',
    text: ({ far }) =>
      `Without a quorum, node ${far} cannot know whether “apple” is still current, so it returns an ` +
      'error. This is the default level. Use it for locks and balances.',
    async run({ near, far, ask }) {
      await ask(bob, far, 'linearizable', 'GET', 'NOQUORUM');
      await ask(alice, near, 'linearizable', 'GET', 'banana');
    },
  },
  {
    level: 'sequential',
    title: 'Stale, but never backwards',
    text: ({ far }) =>
      `Node ${far} may give Bob the older “apple”. Alice has already seen “banana”, and her session ` +
      'token records that, so the same node gives her an error instead. Writes still need a quorum.',
    async run({ far, ask }) {
      bob.resume(null);
      await ask(bob, far, 'sequential', 'GET', 'apple');
      await ask(alice, far, 'sequential', 'GET', 'BEHIND');
    },
  },
  {
    level: 'causal',
    title: 'Write without a quorum',
    text: ({ near, far }) =>
      `Node ${far} accepts “cherry” as a tentative write, and Bob reads it back. Node ${near} does not ` +
      `have it yet, and returns an error rather than hide Bob's write from him.`,
    async run({ near, far, ask }) {
      await ask(bob, far, 'causal', 'SET cherry', 'OK');
      await ask(bob, far, 'causal', 'GET', 'cherry');
      await ask(bob, near, 'causal', 'GET', 'BEHIND');
    },
  },
  {
    level: 'eventual',
    title: 'Always an answer',
    text: () =>
      'Each node returns what it has and ignores the session. Bob gets no error, but his own write ' +
      'disappears when he changes nodes. Use it for caches and statistics.',
    async run({ near, far, ask }) {
      await ask(bob, far, 'eventual', 'GET', 'cherry');
      await ask(bob, near, 'eventual', 'GET', 'banana');
    },
  },
  {
    title: 'The network heals',
    text: () =>
      'The replicas converge on “banana”, because a tentative write loses to a strong write that it had ' +
      'not seen. The conflict record below has “cherry”. Counters and sets merge instead: try one with ' +
      'the clients.',
    async run({ far, ask, inject, converge }) {
      await inject('heal');
      await converge();
      await ask(bob, far, 'linearizable', 'GET', 'banana');
    },
  },
];
