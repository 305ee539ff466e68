// The replicas of the selected key: a verdict, their values if they differ, and the lost writes.

import { byOutcome, request } from '../api.js';
import { toUrl } from '../bytes.js';
import { byId, field, h, render } from '../dom.js';
import { count } from '../format.js';
import { mayRead } from '../identity.js';
import { repeatButton } from '../lost-writes/repeat.js';
import { lostWritesAddress } from '../lost-writes/view.js';
import { Poll } from '../poll.js';
import { answersAgree, conflictCount, conflictLog, leaderOf, newestOf, replicaCards, verdict } from '../replicas.js';
import { badge, failureState, missingNodes } from '../widgets.js';

const POLL_MS = 2000;
const across = field('across');

export class Replication {
  /** What the most advanced replica had applied at the previous poll. */
  #previouslyApplied = Infinity;
  #poll = new Poll(() => this.#load(), (found) => this.#show(found), this, () => POLL_MS);

  /** @param {Subject} subject */
  constructor(subject) {
    this.subject = subject;
  }

  start() {
    across.onchange = () => this.refresh();
    this.#poll.start();
  }

  stop() {
    this.#poll.stop();
  }

  refresh() {
    this.#poll.refresh();
  }

  /** @param {Failure} failure */
  fail(failure) {
    render(byId('key-verdict'));
    if (failure.status !== 0) render(byId('key-replicas'), h('div.part', h('h3', 'Replicas'), failureState(failure)));
  }

  /** @returns {Promise<KeyReplicas>} */
  #load() {
    const { db, key } = this.subject;
    return request(`admin/replicas/?key=${toUrl(key)}&db=${db}${across.checked ? '&across_faults=true' : ''}`);
  }

  /**
   * Replicas are read at different moments, so those of a busy key rarely match. They count as
   * different only if one lacks what another had a poll earlier, or has unresolved writes.
   * @param {Replica[]} answers
   */
  #areKeepingUp(answers) {
    return answers.every(({ applied, unresolved }) => applied >= this.#previouslyApplied && unresolved.length === 0);
  }

  /** @param {Conflict} conflict @param {KeyReplicas} found */
  #repeatButton(conflict, found) {
    const { subject } = this;
    const [command] = conflict.write.split(/[ ;]/);
    if (!mayRead('status') || !subject.may('EVAL', 'DESCRIBE', 'CONFLICTS', command)) return null;
    const { operation, taken_ms: takenMs } = conflict;
    const write = { db: subject.db, key: subject.key, operation, takenMs, replicas: found.replicas.map(({ node }) => node) };
    return repeatButton(write, () => subject.refresh(), () => subject.head?.version);
  }

  /** @param {KeyReplicas} found */
  #show(found) {
    const [answers, missing] = byOutcome(found.replicas);
    const isChanging = !answersAgree(found) && missing.length === 0 && this.#areKeepingUp(answers);
    const differ = !answersAgree(found) && !isChanging;
    const lost = conflictCount(found);
    this.#previouslyApplied = newestOf(answers)?.applied ?? Infinity;
    render(byId('key-verdict'),
      isChanging ? badge('info', 'The replicas are applying a change') : verdict(found),
      leaderOf(found) === null && badge('info', 'unconfirmed'),
      lost > 0 && badge('warn', count(lost, 'lost write')));
    render(byId('key-replicas'),
      h('div', differ && h('div.part', h('h3', 'Replicas'), replicaCards({ ...found, replicas: answers }))),
      h('div', missingNodes(missing)),
      conflictLog(found, mayRead('status') && h('a', { href: lostWritesAddress(this.subject) }, 'All lost writes of this key'),
        (conflict) => this.#repeatButton(conflict, found)));
    render(byId('key-place'), `Slot ${found.slot} in shard ${found.shard}, on node${found.replicas.length > 1 ? 's' : ''} `,
      found.replicas.map(({ node }) => (node === found.leader ? `${node} (leader)` : node)).join(', '));
  }
}
