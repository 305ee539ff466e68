// The replicas of the selected key: a verdict, their values if they differ, and the lost writes.

import { byOutcome, request } from '../api.js';
import { toUrl } from '../bytes.js';
import { byId, field, h, render } from '../dom.js';
import { count } from '../format.js';
import { mayRead } from '../identity.js';
import { Poll } from '../poll.js';
import { answersAgree, conflictLog, conflictsOf, leaderOf, newestOf, replicaCards, verdict } from '../replicas.js';
import { badge, button, failureState, missingNodes } from '../widgets.js';
import { repeatWrite } from './lost-writes.js';

const POLL_MS = 2000;
const across = field('across');

export class Replication {
  /** What the most advanced replica had applied at the previous poll. */
  #previouslyApplied = Infinity;
  /** The IDs of the lost writes that have been repeated from this view. @type {Set<string>} */
  #repeated = new Set();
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
    const onRepeated = () => this.#repeated.add(conflict.operation);
    return this.#repeated.has(conflict.operation)
      ? badge('good', 'repeated')
      : button('Repeat', () => repeatWrite(this.subject, conflict, found, onRepeated), { class: 'small' });
  }

  /** @param {KeyReplicas} found */
  #show(found) {
    const [answers, missing] = byOutcome(found.replicas);
    const isChanging = !answersAgree(found) && missing.length === 0 && this.#areKeepingUp(answers);
    const differ = !answersAgree(found) && !isChanging;
    const conflicts = conflictsOf(found);
    const mayRepeat = mayRead('status') && this.subject.may('EVAL', 'DESCRIBE');
    this.#previouslyApplied = newestOf(answers)?.applied ?? Infinity;
    render(byId('key-verdict'),
      isChanging ? badge('info', 'The replicas are applying a change') : verdict(found),
      leaderOf(found) === null && badge('info', 'unconfirmed'),
      conflicts.length > 0 && badge('warn', count(conflicts.length, 'lost write')));
    render(byId('key-replicas'),
      h('div', differ && h('div.part', h('h3', 'Replicas'), replicaCards({ ...found, replicas: answers }))),
      h('div', missingNodes(missing)),
      conflictLog(conflicts, mayRepeat ? (conflict) => this.#repeatButton(conflict, found) : undefined));
    render(byId('key-place'), `Slot ${found.slot} in shard ${found.shard}, on node${found.replicas.length > 1 ? 's' : ''} `,
      found.replicas.map(({ node }) => (node === found.leader ? `${node} (leader)` : node)).join(', '));
  }
}
