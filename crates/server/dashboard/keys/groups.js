// A stream's consumer groups, and the consumers and pending entries of the selected group.

import { h, render } from '../dom.js';
import { age, integer } from '../format.js';
import { button, table } from '../widgets.js';
import { cell } from './cells.js';
import { MAX_GROUP_ROWS, PAGE_ROWS } from './limits.js';
import { Pages } from './pages.js';
import { pairsOf } from './redis.js';

/** @param {any[][]} replies of XINFO @returns {Record<string, any>[]} */
const recordsOf = (replies) => replies.slice(0, MAX_GROUP_ROWS).map((flat) => Object.fromEntries(pairsOf(flat)));

/** @param {number | bigint} ms */
const idle = (ms) => age(Number(ms) / 1000);

/** @param {Bytes} id */
const entryId = (id) => h('span.number', id);

export class Groups {
  /** @type {Bytes | undefined} */
  #selected;
  #pages = new Pages(() => this.subject.refresh());
  element = h('div.groups');

  /** @param {Subject} subject */
  constructor(subject) {
    this.subject = subject;
  }

  /** @param {Reader} reader */
  async load(reader) {
    const { key, may } = this.subject;
    if (!may('XINFO', 'XPENDING')) return () => {};
    const [all] = await reader.read(['XINFO', 'GROUPS', key]);
    const groups = recordsOf(all);
    const group = groups.find(({ name }) => name === this.#selected) ?? groups[0];
    const details = group && await this.#loadDetails(reader, group);
    return () => render(this.element, h('div.part', h('h3', 'Consumer groups'), group
      ? [this.#groupTable(groups, group), all.length > groups.length && h('p.note', `The first ${groups.length} of ${integer(all.length)}`)]
      : h('p.note', 'This stream has none.')), details);
  }

  /** @param {Record<string, any>[]} groups @param {Record<string, any>} selected */
  #groupTable(groups, selected) {
    /** @param {Bytes} name */
    const select = (name) => {
      this.#selected = name;
      this.#pages.reset();
      this.subject.refresh();
    };
    return table('Consumer groups', ['Group', 'Consumers', 'Pending', 'Last delivered', 'Lag'], groups.map((group) => [
      button(cell(group.name), () => select(group.name), { class: 'link', 'aria-pressed': String(group === selected) }),
      integer(group.consumers),
      integer(group.pending),
      entryId(group['last-delivered-id']),
      group.lag === null ? 'unknown' : integer(group.lag),
    ]));
  }

  /** No command pages through consumers, so too many are not requested. @param {Reader} reader @param {Record<string, any>} group */
  async #loadDetails(reader, { name, consumers: consumerCount, pending: pendingCount }) {
    const { key } = this.subject;
    const [pending, consumers] = await reader.read(
      ['XPENDING', key, name, this.#pages.position || '-', '+', PAGE_ROWS + 1],
      ...(consumerCount <= MAX_GROUP_ROWS ? [['XINFO', 'CONSUMERS', key, name]] : []));
    /** @type {[id: Bytes, consumer: Bytes, idleMs: number, deliveries: number][]} */
    const rows = pending.slice(0, PAGE_ROWS);
    return [
      h('div.part', h('h3', 'Consumers of ', cell(name)), consumers?.length > 0
        ? table('Consumers', ['Consumer', 'Pending', 'Idle'],
          recordsOf(consumers).map((each) => [cell(each.name), integer(each.pending), idle(each.idle)]))
        : h('p.note', consumers ? 'This group has none.' : `Its ${integer(consumerCount)} consumers are too many to list.`)),
      h('div.part.pending', h('h3', 'Pending entries of ', cell(name)),
        h('div', rows.length > 0 && table('Pending entries', ['ID', 'Consumer', 'Idle', 'Deliveries'],
          rows.map(([id, consumer, ms, deliveries]) => [entryId(id), cell(consumer), idle(ms), integer(deliveries)]))),
        this.#pages.footer(`${rows.length < pendingCount ? `${rows.length} of ` : ''}${integer(pendingCount)} pending`,
          pending[PAGE_ROWS]?.[0] ?? null)),
    ];
  }
}
