// The playground's two clients, their sessions, and the list of their requests.

import { asFailure, request } from './api.js';
import { fromText } from './bytes.js';
import { byId, field, h, render } from './dom.js';
import { duration } from './format.js';
import { keyField, replicasPoll, watchKey } from './network.js';
import { commandLine } from './quoting.js';
import { members } from './status.js';
import { text } from './text.js';
import { LEVELS, badge, button, levelName, scroller, state } from './widgets.js';

const MAX_REQUESTS = 50;
/** The commands for each type of key. @type {Record<string, Record<string, string>>} */
const COMMANDS = {
  string: { Read: 'GET', Write: 'SET $' },
  counter: { Read: 'GET', Write: 'INCR' },
  set: { Read: 'SMEMBERS', Write: 'SADD $' },
  list: { Read: 'LRANGE 0 -1', Write: 'RPUSH $' },
};
/** @type {Record<string, string>} */
const ERRORS = {
  NOQUORUM: 'The node cannot reach a quorum. Nothing was changed.',
  BEHIND: 'No reachable replica has everything that this session has seen.',
  UNKNOWN: 'No reply arrived in time. The write may still be applied.',
};

const kind = field('kind');
/** @type {Exchange[]} */
let exchanges = [];

/** @param {Exchange} exchange */
export function exchangeRow({ client, level, command, outcome }) {
  const code = outcome.error && (/^[A-Z]{3,}/.exec(outcome.error)?.[0] ?? 'FAILED');
  const reply = outcome.reply ?? '(nil)';
  return h('li.exchange',
    h('div', h('strong', client), ` at node ${outcome.node}`, ' ', levelName(level)),
    h('div.outcome',
      commandLine(command.map(fromText)),
      h('span', ' → '),
      code ? badge('bad', code) : h('b', text(Array.isArray(reply) ? `[${reply.join(', ')}]` : String(reply))),
      outcome.tentative && badge('warn', 'tentative'),
      outcome.duration_us > 0 && h('small', ` ${duration(outcome.duration_us / 1e6)}`)),
    code && h('p.note', ERRORS[code] ?? text(outcome.error ?? '')));
}

function showRequests() {
  render(byId('requests'), exchanges.length
    ? [scroller('Requests', h('ul', exchanges.map(exchangeRow))),
      exchanges.length === MAX_REQUESTS && h('p.note', `Only the newest ${MAX_REQUESTS} requests are kept.`)]
    : state('No requests yet', 'Send one from a client, or start the tour.'));
}

/** @param {Exchange} exchange */
export function record(exchange) {
  exchanges = [exchange, ...exchanges].slice(0, MAX_REQUESTS);
  showRequests();
  render(byId('last-reply'), exchangeRow(exchange).textContent);
  replicasPoll.refresh();
}

export class Client {
  /** @type {string | null} */
  session = null;
  node = /** @type {HTMLSelectElement} */ (h('select'));
  level = /** @type {HTMLSelectElement} */ (h('select', LEVELS.map((level) => h('option', level))));
  #value;
  #token = h('span.grow');
  /** A session's requests run one at a time, so that each carries the latest token. */
  #queue = Promise.resolve();

  /** @param {string} name @param {string} value @param {() => Client} other */
  constructor(name, value, other) {
    this.name = name;
    this.#value = /** @type {HTMLInputElement} */ (h('input', { value, autocomplete: 'off' }));
    this.resume(null);
    byId('clients').append(h('fieldset',
      h('legend', name),
      h('div.row.controls',
        h('label', 'Node', this.node), h('label', 'Level', this.level), h('label.grow', 'Value', this.#value),
        ['Read', 'Write'].map((action) =>
          button(action, () => this.#run(COMMANDS[kind.value][action]), { class: 'primary' })),
        button('Delete', () => this.#run('DEL'))),
      h('div.row.note', this.#token,
        button('Pass token on', () => other().resume(this.session)),
        button('New session', () => this.resume(null)))));
  }

  /** @param {string | null} session */
  resume(session) {
    this.session = session;
    render(this.#token, session ? ['Token ', h('code', `…${session.slice(-8)}`)] : 'No token yet');
  }

  /** @param {number} node @param {string} level @param {string[]} command @returns {Promise<Exchange>} */
  async send(node, level, command) {
    /** @type {Outcome} */
    const outcome = await request('admin/playground', 'POST', { node, level, command, session: this.session });
    if (outcome.session) this.resume(outcome.session);
    return { client: this.name, level, command, outcome };
  }

  /** @param {string} template a command without its key, in which `$` is the value */
  #run(template) {
    const [name, ...rest] = template.split(' ');
    const command = [name, keyField.value, ...rest.map((word) => (word === '$' ? this.#value.value : word))];
    const [node, level] = [Number(this.node.value), this.level.value];
    this.#queue = this.#queue.then(() => this.send(node, level, command)).then(record, (error) => {
      const outcome = { node, error: asFailure(error).message, duration_us: 0 };
      record({ client: this.name, level, command, outcome });
    });
  }
}

/** @type {Client} */
export const alice = new Client('Alice', 'apple', () => bob);
/** @type {Client} */
export const bob = new Client('Bob', 'cherry', () => alice);

export function showClients() {
  const ids = members().map(({ id }) => String(id));
  for (const [{ node }, initial] of /** @type {const} */ ([[alice, ids[0]], [bob, ids[ids.length - 1]]])) {
    if ([...node.options].map(({ value }) => value).join() === ids.join()) continue;
    const chosen = ids.includes(node.value) ? node.value : initial;
    render(node, ids.map((id) => h('option', id)));
    node.value = chosen;
  }
}

/** Switches to the example key of a type. @param {string} type */
export function useType(type) {
  kind.value = type;
  watchKey(`playground:${type === 'string' ? 'fruit' : type}`);
}

render(kind, Object.keys(COMMANDS).map((type) => h('option', type)));
kind.addEventListener('change', () => useType(kind.value));
useType('string');
showRequests();
