// Runs the lessons of the guided tour against the real cluster, one per click.

import { asFailure, byOutcome } from './api.js';
import { alice, bob, exchangeRow, record, useType } from './clients.js';
import { byId, h, render } from './dom.js';
import { inject } from './faults.js';
import { LESSONS, SUMMARIES } from './lessons.js';
import { keyField, loadReplicas } from './network.js';
import { hasConverged } from './replicas.js';
import { LEVELS, button, levelName, state } from './widgets.js';

const RETRY_MS = 250;
/** How long a step waits for an election, or for links to reconnect. */
const TIMEOUT_MS = 20_000;

/** The index of the current lesson, or -1 before the first. */
let position = -1;
let isRunning = false;
let problem = '';
let key = '';
let sides = { near: 0, far: 0 };
/** @type {Exchange[]} */
let shown = [];

/** @template T @param {() => Promise<T>} attempt @param {(result: T) => boolean} isDone */
async function repeat(attempt, isDone) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; ) {
    const result = await attempt();
    if (isDone(result) || Date.now() > deadline) return result;
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** @type {Stage['ask']} */
async function ask(client, node, level, line, expected) {
  const [name, ...rest] = line.split(' ');
  /** @param {Exchange} exchange */
  const matches = ({ outcome }) => (outcome.error?.split(' ')[0] ?? outcome.reply) === expected;
  const exchange = await repeat(
    () => client.send(node, level, [name, key, ...rest]),
    (result) => matches(result) || !result.outcome.error,
  );
  shown.push(exchange);
  record(exchange);
  showTour();
  if (!matches(exchange)) throw new Error(`The tour expected ${expected}. Was the key or the network changed?`);
}

/** A node that replies late causes 504, and the fault can be repeated. @type {Stage['inject']} */
async function change(fault, ...nodes) {
  const attempt = () => inject(fault, ...nodes).then(() => null, asFailure);
  const failure = await repeat(attempt, (result) => result?.status !== 504);
  if (failure) throw failure;
}

async function converge() {
  if (!hasConverged(await repeat(loadReplicas, hasConverged))) throw new Error('The replicas did not converge.');
}

async function prepare() {
  alice.resume(null);
  bob.resume(null);
  key = keyField.value;
  await change('heal');
  const { leader, replicas } = await repeat(loadReplicas, (found) => found.leader !== null && hasConverged(found));
  const followers = byOutcome(replicas)[0].filter(({ node }) => node !== leader);
  if (leader === null || followers.length < 2) throw new Error('The tour needs three running replicas.');
  sides = { near: leader, far: followers[followers.length - 1].node };
}

/** @param {number} next */
async function go(next) {
  if (isRunning) return;
  [position, shown, problem, isRunning] = [next, [], '', true];
  useType('string');
  showTour();
  try {
    if (next === 0) await prepare();
    await (next < 0 ? change('heal') : LESSONS[next].run({ ...sides, ask, inject: change, converge }));
  } catch (error) {
    problem = asFailure(error).message;
  }
  isRunning = false;
  showTour();
}

export function showTour() {
  const lesson = LESSONS[position];
  const isLast = position === LESSONS.length - 1;
  render(byId('tour-progress'), lesson && [
    h('progress', { max: LESSONS.length, value: position + 1, 'aria-hidden': 'true' }),
    `${position + 1} of ${LESSONS.length}`,
  ]);
  render(byId('tour'),
    lesson ? [
      h('h3', lesson.level && levelName(lesson.level), lesson.title),
      h('p', lesson.text(sides)),
      h('ul', shown.map(exchangeRow)),
    ] : [
      h('h3', 'Each request chooses its consistency'),
      h('p', 'The tour splits this cluster, and shows what each level does on both sides.'),
      h('dl', LEVELS.map((level) => h('div', h('dt', levelName(level)), h('dd', SUMMARIES[level])))),
    ],
    problem && state('The tour stopped', problem, 'bad'));
  const following = LESSONS[position + 1];
  const [label, next] = problem ? ['Start again', 0]
    : !lesson ? ['Start the tour', 0]
    : isLast ? ['Finish', -1]
    : [`Next: ${following.level ?? following.title.toLowerCase()}`, position + 1];
  // A disabled button would lose the keyboard's focus.
  const busy = { 'aria-disabled': String(isRunning) };
  render(byId('tour-buttons'),
    button(isRunning ? 'Running…' : label, () => go(next), { class: 'primary', ...busy }),
    lesson && !isLast && button('Heal and exit', () => go(-1), busy));
}
