// The right part of the Keys view: the selected key, its facts and its value.
//
// Each update reads the key's type, and then what the view of that type shows. A watch triggers the
// updates. The poll covers what a watch does not report: tentative writes, consumer groups, and
// changes without a quorum.

import { asFailure, failure } from '../api.js';
import { byId, h, render } from '../dom.js';
import { bytes, time } from '../format.js';
import { Poll } from '../poll.js';
import { badge, failureState, state } from '../widgets.js';
import { cell, remaining, typeBadge } from './cells.js';
import { keyActions } from './key-actions.js';
import { Reader } from './redis.js';
import { Replication } from './replication.js';
import { rightsOn } from './rights.js';
import { TYPES } from './types.js';
import { Watch } from './watch.js';

const POLL_MS = 2000;
const WATCHED_POLL_MS = 30_000;
const CLOCK_MS = 1000;
/** Whatever shows something of the selected key. */
const PARTS = ['key-actions', 'key-facts', 'key-level', 'key-verdict', 'key-state', 'key', 'key-replicas', 'key-place'];

/** @implements {Subject} */
class SelectedKey {
  /** @type {Rights} */
  may = () => false;
  /** @type {Head | null} */
  head = null;
  #hasRights = false;
  #hasFailed = false;
  #isClosed = false;
  /** @type {Watch | null} */
  #watch = null;
  /** @type {{ type: string, view: ValueView } | null} */
  #shown = null;
  #replication = new Replication(this);
  #poll = new Poll(() => this.#load(), (show) => show(), this, () => this.#intervalMs());
  #clock = new Poll(async () => {}, () => this.#showFacts(), this, () => CLOCK_MS);

  /** @param {string} db @param {Bytes} key @param {RowUpdate} updateRow */
  constructor(db, key, updateRow) {
    this.db = db;
    this.key = key;
    this.updateRow = updateRow;
    render(byId('key-state'), h('div.state.loading', 'Loading…'));
    this.#poll.start();
    this.#clock.start();
  }

  close() {
    this.#isClosed = true;
    this.#poll.stop();
    this.#clock.stop();
    this.#watch?.close();
    this.#replication.stop();
    this.#shown?.view.close?.();
  }

  refresh() {
    this.#poll.refresh();
    this.#replication.refresh();
  }

  /** The last value stays below the message. @param {Failure} error */
  fail(error) {
    this.#hasFailed = true;
    if (error.status === 403) this.#hasRights = false;
    if (error.status !== 0 || !this.head) render(byId('key-state'), failureState(error));
    render(byId('key-level'));
  }

  #intervalMs() {
    const isWatched = this.#watch?.isLive && this.head?.isConfirmed && this.head.type !== 'stream';
    return isWatched && !this.#hasFailed ? WATCHED_POLL_MS : POLL_MS;
  }

  async #loadRights() {
    this.may = await rightsOn(this.db, this.key);
    this.#hasRights = true;
    if (this.#isClosed) return;
    if (this.may('QUARTET')) this.#replication.start();
    if (this.may('XREAD')) this.#watch ??= new Watch(this.db, this.key, () => this.#poll.repeat());
  }

  /** @param {Reader} reader @returns {Promise<Head>} */
  async #readHead(reader) {
    const { key, may } = this;
    if (!may('TYPE')) throw failure(403, 'this user may not read the type of this key');
    const optional = [['PEXPIRETIME', key], ['MEMORY', 'USAGE', key]].filter(([name]) => may(name));
    const [type, ...rest] = await reader.read(['TYPE', key], ...optional);
    const replies = Object.fromEntries(optional.map(([name], index) => [name, Number(rest[index])]));
    const { isTentative, level } = reader;
    // A read of a deleted key can report a version, but a guard sees none.
    const version = type === 'none' ? '0' : reader.version;
    return { type, version, isTentative, isConfirmed: level !== 'eventual', expiresAt: replies.PEXPIRETIME, size: replies.MEMORY };
  }

  /** Resolves to the function that shows what it has read. */
  async #load() {
    if (!this.#hasRights) await this.#loadRights();
    const reader = new Reader(this.db);
    const head = await this.#readHead(reader);
    const view = this.#shown?.type === head.type ? this.#shown.view : TYPES[head.type]?.view(this);
    const showValue = await view?.load(reader, head).catch(async (error) => {
      // The key may have been replaced between the two reads.
      if (asFailure(error).status === 400 && (await this.#readHead(reader)).type !== head.type) this.#poll.refresh();
      throw error;
    });
    return () => {
      const hadFocus = byId('key-card').contains(document.activeElement);
      this.head = head;
      this.#hasFailed = false;
      this.#mount(head.type, view);
      showValue?.();
      this.#showHead(head);
      // The control that had the focus may be gone.
      if (hadFocus && document.activeElement === document.body) byId('key-name').focus({ preventScroll: true });
    };
  }

  /** @param {string} type @param {ValueView | undefined} view */
  #mount(type, view) {
    if (view === this.#shown?.view) return;
    this.#shown?.view.close?.();
    this.#shown = view ? { type, view } : null;
    byId('key').replaceChildren(...(view ? [view.element] : []));
  }

  /** @param {Head} head */
  #showHead(head) {
    const { type, size, expiresAt = -1 } = head;
    const exists = type !== 'none';
    render(byId('key-state'), !this.#shown && (exists
      ? state('This type cannot be shown', 'Read the key in the console.')
      : state('No such key', 'It appears here when it is created.')));
    render(byId('key-actions'), exists && keyActions(this, head));
    render(byId('key-level'),
      head.isConfirmed && this.#watch?.isLive && h('span.live', { title: 'Changes appear as they happen' }, 'Live'),
      !head.isConfirmed && badge('warn', 'Read at eventual: may be outdated'),
      head.isTentative && badge('warn', 'tentative'));
    this.#showFacts();
    // An unconfirmed read can miss a key that the search has found.
    if (exists) this.updateRow(this, { name: this.key, type, size, expiresAt: expiresAt < 0 ? undefined : expiresAt });
    else if (head.isConfirmed) this.updateRow(this, null);
  }

  #showFacts() {
    const { type = 'none', size, expiresAt } = this.head ?? {};
    render(byId('key-facts'), type !== 'none' && [
      typeBadge(type),
      size !== undefined && h('span', `${bytes(size)} in memory`),
      expiresAt !== undefined && (expiresAt < 0
        ? h('span', 'No expiry')
        : h('span', { title: time(expiresAt) }, expiresAt > Date.now() ? `Expires ${remaining(expiresAt)}` : 'Expired')),
    ]);
  }
}

/** @type {SelectedKey | null} */
let selected = null;

export function closeDetail() {
  selected?.close();
  selected = null;
}

/** @param {KeyQuery} query @param {RowUpdate} updateRow */
export function openDetail({ db, key }, updateRow) {
  if (selected && selected.db === db && selected.key === key) return;
  closeDetail();
  for (const id of PARTS) byId(id).replaceChildren();
  byId('key-summary').hidden = byId('key-footer').hidden = key === undefined;
  render(byId('key-name'), key === undefined ? 'Value' : cell(key));
  if (key === undefined) {
    render(byId('key-state'), state('No key is selected', 'Select a key to read it, edit it and compare its replicas.'));
    return;
  }
  selected = new SelectedKey(db, key, updateRow);
  // In a narrow window, the key is below the list.
  if (byId('key-card').offsetLeft === byId('finder').offsetLeft) {
    byId('key-name').focus({ preventScroll: true });
    byId('key-card').scrollIntoView();
  }
}
