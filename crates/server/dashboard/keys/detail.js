// The right part of the Keys view: the selected key, its facts and its value.
//
// Each update reads the key's type, and then what the view of that type shows. A watch triggers the
// updates. The poll covers what a watch does not report: tentative writes, consumer groups, and
// changes without a quorum.

import { asFailure } from '../api.js';
import { ticking } from '../countdown.js';
import { byId, h, render } from '../dom.js';
import { bytes } from '../format.js';
import { Poll } from '../poll.js';
import { badge, failureState, state } from '../widgets.js';
import { addressWith } from './address.js';
import { keyName, typeBadge } from './cells.js';
import { keyActions } from './key-actions.js';
import { withEscapesDecoded } from './pattern.js';
import { Reader, instantOf } from './redis.js';
import { Replication } from './replication.js';
import { rightsOn } from './rights.js';
import { TYPES } from './types.js';
import { Watch } from './watch.js';

const POLL_MS = 2000;
const WATCHED_POLL_MS = 30_000;
/** Whatever shows something of the selected key. */
const PARTS = ['key-actions', 'key-facts', 'key-level', 'key-verdict', 'key-state', 'key', 'key-replicas', 'key-place'];

/** Tells assistive technology whether the value is about to be replaced. @param {boolean} isOutdated */
const markOutdated = (isOutdated) => byId('key').setAttribute('aria-busy', String(isOutdated));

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
  #poll = new Poll(() => this.#load(), (show) => this.#show(show), this, () => this.#intervalMs());

  /** @param {string} db @param {Bytes} key @param {RowUpdate} updateRow */
  constructor(db, key, updateRow) {
    this.db = db;
    this.key = key;
    this.updateRow = updateRow;
    render(byId('key-state'), h('div.state.loading', 'Loading…'));
    this.#poll.start();
  }

  close() {
    this.#isClosed = true;
    markOutdated(false);
    this.#poll.stop();
    this.#watch?.close();
    this.#replication.stop();
    this.#shown?.view.close?.();
  }

  refresh() {
    if (!this.#isClosed) markOutdated(true);
    this.#poll.refresh();
    this.#replication.refresh();
  }

  /** The last value stays below the message. @param {Failure} error */
  fail(error) {
    this.#hasFailed = true;
    markOutdated(false);
    if (error.status === 403) this.#hasRights = false;
    if (error.status !== 0 || !this.head) render(byId('key-state'), failureState(error));
    render(byId('key-level'));
  }

  /** @param {() => void} show */
  #show(show) {
    markOutdated(false);
    show();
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
    const optional = [['PEXPIRETIME', key], ['PTTL', key], ['MEMORY', 'USAGE', key]].filter(([name]) => may(name));
    const [type, ...rest] = await reader.read(['TYPE', key], ...optional);
    const replies = Object.fromEntries(optional.map(([name], index) => [name, rest[index]]));
    const { isTentative, level } = reader;
    // A read of a deleted key can report a version, but a guard sees none.
    const version = type === 'none' ? '0' : reader.version;
    const expiry = may('PEXPIRETIME', 'PTTL') ? { at: instantOf(replies.PTTL), stored: String(replies.PEXPIRETIME) } : undefined;
    return { type, version, isTentative, isConfirmed: level !== 'eventual', expiry, size: replies.MEMORY ?? undefined };
  }

  /** Resolves to the function that shows what it has read. */
  async #load() {
    if (!this.#hasRights) await this.#loadRights();
    if (!this.may('TYPE')) {
      this.#hasRights = false;
      return () => render(byId('key-state'), state('This user may not read this key'), this.#otherReading());
    }
    const reader = new Reader(this.db);
    const head = await this.#readHead(reader);
    const type = this.may(...TYPES[head.type]?.reads ?? []) ? TYPES[head.type] : undefined;
    const view = type && this.#shown?.type === head.type ? this.#shown.view : type?.view(this);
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
    const { type, size, expiry } = head;
    const exists = type !== 'none';
    render(byId('key-state'), !this.#shown && (exists
      ? state(TYPES[type] ? 'This user may not read the value' : 'This type cannot be shown')
      : [state('No such key', 'It appears here when it is created.'), this.#otherReading()]));
    render(byId('key-actions'), exists && keyActions(this, head));
    render(byId('key-level'),
      head.isConfirmed && this.#watch?.isLive && h('span.live', { title: 'Changes appear as they happen' }, 'Live'),
      !head.isConfirmed && badge('warn', 'Read at eventual: may be outdated'),
      head.isTentative && badge('warn', 'tentative'));
    render(byId('key-facts'), exists && [
      typeBadge(type),
      size !== undefined && h('span', `${bytes(size)} in memory`),
      expiry && (expiry.at === null ? h('span', 'No expiry') : ticking('span', 'expiry', expiry.at)),
    ]);
    // An unconfirmed read can miss a key that the search has found.
    if (exists) this.updateRow(this, { name: this.key, type, size, expiresAt: expiry?.at });
    else if (head.isConfirmed) this.updateRow(this, null);
  }

  /** A name with bytes that cannot be typed is opened through its escapes. */
  #otherReading() {
    const key = withEscapesDecoded(this.key);
    return key !== this.key && h('p.centered', h('a', { href: addressWith({ key }) }, 'Read the backslashes as escapes'));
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
  render(byId('key-name'), key === undefined ? 'Value' : keyName(key));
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
