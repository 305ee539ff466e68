// Shows one value in full width: as indented JSON, as text, or in hexadecimal.

import { toLossless, toText } from '../bytes.js';
import { h, render } from '../dom.js';
import { integer } from '../format.js';
import { HIDDEN_IN_LINES, shown } from '../text.js';
import { button } from '../widgets.js';
import { BytePages } from './byte-pages.js';
import { blobOf, save } from './download.js';
import { colored, indented, isJson } from './json.js';
import { JSON_PAGE_LINES, STRING_PAGE_BYTES } from './limits.js';
import { hexBytes, hexLines, isBinary } from './notations.js';
import { Pages } from './pages.js';

/** The two ends of a page can split a character. */
const SPLIT_CHARACTERS = /^[\x80-\xbf]{1,3}|[\xc2-\xf4][\x80-\xbf]{0,2}$/g;

/** @param {Bytes} data @param {number} offset */
function hexDump(data, offset) {
  const lines = hexLines(data);
  const [first = ''] = lines;
  return lines.map((line, index) => [
    (offset + index * first.length).toString(16).padStart(8, '0'),
    hexBytes(line).padEnd(3 * first.length - 1),
    line.replace(/[^ -~]/g, '·'),
  ].join('  ')).join('\n');
}

export class Viewer {
  /** Where the owner adds its own buttons. */
  actions = h('div.row');
  #formats = h('div.segments', { role: 'group', 'aria-label': 'Format' });
  #copy = h('span.row');
  #box = h('div.viewer', { tabindex: 0, role: 'group', 'aria-label': 'Value' });
  #footer = h('div');
  #lines = new Pages(() => this.#draw());
  #bytes = new BytePages(() => {
    this.#draw();
    this.#box.scrollTo(0, 0);
  });
  /** The format that the user has chosen. */
  #chosen = '';
  /** @type {Viewed | null} */
  #value = null;

  element = h('div', h('div.row.toolbar', this.#formats, h('span.grow'), this.#copy, this.actions), this.#box,
    this.#footer, this.#bytes.element);

  /** @param {Viewed} value */
  show(value) {
    const before = this.#value;
    this.#value = value;
    if (before?.data !== value.data || before.offset !== value.offset || before.size !== value.size) this.#draw();
    if (before?.offset !== value.offset) this.#box.scrollTo(0, 0);
  }

  #draw() {
    if (!this.#value) return;
    const { data, offset = 0, size = data.length, isDocument } = this.#value;
    const isWhole = size === data.length;
    const formats = isDocument || (isWhole && isJson(toText(data) ?? '')) ? ['JSON', 'Text', 'Hex'] : ['Text', 'Hex'];
    const suited = isBinary(isWhole ? data : data.replace(SPLIT_CHARACTERS, '')) ? 'Hex' : formats[0];
    const format = formats.includes(this.#chosen) ? this.#chosen : suited;
    render(this.#formats, formats.map((name) =>
      button(name, () => this.#choose(name), { 'aria-pressed': String(name === format) })));
    // Pages without TLS have no clipboard.
    const copied = isWhole && navigator.clipboard ? toText(data) : null;
    const isLong = data.length > STRING_PAGE_BYTES;
    render(this.#copy, copied !== null && button('Copy', () => this.#copyText(copied), { class: 'small' }),
      isLong && button('Download', () => save('value', [blobOf(data)]), { class: 'small' }));
    this.#bytes.element.toggleAttribute('hidden', !isLong || format === 'JSON');
    if (format === 'JSON') return this.#drawJson(data);
    if (!isLong || this.#bytes.offset >= data.length) this.#bytes.offset = 0;
    const first = this.#bytes.offset;
    const page = data.slice(first, first + STRING_PAGE_BYTES);
    render(this.#box, format === 'Hex' && data
      ? h('pre', hexDump(page, offset + first))
      : shown(page, { hidden: HIDDEN_IN_LINES }));
    render(this.#footer);
    this.#bytes.show(first, first + page.length, data.length);
  }

  /** @param {Bytes} data */
  #drawJson(data) {
    const lines = indented(toLossless(data)).split('\n');
    if (Number(this.#lines.position) >= lines.length) this.#lines.reset();
    const first = Number(this.#lines.position);
    const end = Math.min(first + JSON_PAGE_LINES, lines.length);
    render(this.#box, h('pre.json', { dir: 'ltr' }, colored(lines.slice(first, end).join('\n'))));
    render(this.#footer, lines.length > JSON_PAGE_LINES &&
      this.#lines.footer(`Lines ${integer(first + 1)}–${integer(end)} of ${integer(lines.length)}`, end < lines.length ? String(end) : null));
  }

  /** @param {string} text */
  async #copyText(text) {
    const label = await navigator.clipboard.writeText(text).then(() => 'Copied', () => 'Copying failed');
    this.#copy.firstElementChild?.replaceChildren(label);
  }

  /** @param {string} format */
  #choose(format) {
    this.#chosen = format;
    this.#draw();
  }
}
