// The small components that all views share, and the loading, empty and error states of a panel.

import { byId, h, render } from './dom.js';

export const LEVELS = ['linearizable', 'sequential', 'causal', 'eventual'];

/** @param {Tone} tone @param {Child} label */
export const badge = (tone, label) => h(`span.badge.${tone}`, label);

/** @param {string} level */
export const levelName = (level) => h(`span.level.${level}`, level);

/** @param {Child} label @param {() => void} onclick @param {Attributes} [more] */
export const button = (label, onclick, more) => h('button', { type: 'button', onclick, ...more }, label);

/** Text only for screen readers. @param {string} label */
export const unseen = (label) => h('span.unseen', label);

/** Messages quote commands in backticks. @param {string} message */
export const sentence = (message) =>
  message.replace(/^./, (first) => first.toUpperCase()).split('`')
    .map((part, index) => (index % 2 ? h('code', part) : part));

/** @param {string} title @param {Child} [detail] @param {Tone} [tone] */
export const state = (title, detail, tone = 'plain') =>
  h(`div.state.${tone}`, h('strong', title), detail && h('p', detail));

/** A box that the keyboard can scroll. @param {string} label @param {Child} content */
export const scroller = (label, content) =>
  h('div.scroll', { tabindex: 0, role: 'group', 'aria-label': label }, content);

/** @param {string} label @param {Child[]} columns @param {Child[][]} rows */
export const table = (label, columns, rows) =>
  scroller(label, h('table',
    h('thead', h('tr', columns.map((name) => h('th', { scope: 'col' }, name)))),
    h('tbody', rows.map((cells) => h('tr', cells.map((cell) => h('td', cell)))))));

/** @param {[string, Child][]} pairs */
export const facts = (pairs) =>
  h('dl.facts', pairs.map(([name, value]) => h('div', h('dt', name), h('dd', value))));

/** @param {NodeError[]} nodes */
export const missingNodes = (nodes) => nodes.length > 0 &&
  h('p.note', badge('warn', 'Incomplete'), nodes.length === 1
    ? `No data from node ${nodes[0].node}: ${nodes[0].error}`
    : `No data from nodes ${nodes.map(({ node }) => node).join(', ')}`);

/** @param {Failure} failure */
export function failureState({ status, message }) {
  if (status === 403) return state('No permission', sentence(message));
  if (status === 401) return state('Login required');
  if (status === 0) return state('No connection', 'Retrying automatically.');
  return state(status === 503 ? 'Temporarily unavailable' : 'The request failed', sentence(message), 'bad');
}

/** A part of the page that loads and fails on its own. */
export class Panel {
  #hasData = false;

  /** @param {string} id */
  constructor(id) {
    this.element = byId(id);
    this.loading();
  }

  loading() {
    this.#hasData = false;
    render(this.element, h('div.state.loading', 'Loading…'));
  }

  /** @param {Child[]} children */
  show(...children) {
    this.#hasData = true;
    render(this.element, children);
  }

  /** Without a connection, the last data stays under the page's banner. @param {Failure} failure */
  fail(failure) {
    if (this.#hasData && failure.status === 0) return;
    this.#hasData = false;
    render(this.element, failureState(failure));
  }
}
