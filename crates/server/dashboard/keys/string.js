// The view of a string. A long one is read in pages.

import { h, render } from '../dom.js';
import { button } from '../widgets.js';
import { BytePages } from './byte-pages.js';
import { keyName } from './cells.js';
import { replaceValue, showTooLarge } from './changes.js';
import { Dialog } from './dialog.js';
import { downloadString } from './download.js';
import { Changed } from './edits.js';
import { valueInput } from './inputs.js';
import { MAX_EDITED_BYTES, STRING_PAGE_BYTES } from './limits.js';
import { Reader } from './redis.js';
import { Viewer } from './viewer.js';

/** @param {Bytes} key @param {Bytes} old @param {Bytes} data @returns {Edit} */
const replacement = (key, old, data) => ({
  writes: [['SET', key, data, 'IFEQ', old, 'KEEPTTL', 'GET']],
  check(current) {
    if (current !== old) throw new Changed(current);
  },
});

/** @implements {ValueView} */
export class StringView {
  #viewer = new Viewer();
  #pages = new BytePages(() => this.subject.refresh());
  element = h('div', this.#viewer.element, this.#pages.element);

  /** @param {Subject} subject */
  constructor(subject) {
    this.subject = subject;
  }

  /** @param {Reader} reader @returns {Promise<() => void>} */
  async load(reader) {
    const { key, may } = this.subject;
    const { offset } = this.#pages;
    const [size, data] = await reader.read(['STRLEN', key], ['GETRANGE', key, offset, offset + STRING_PAGE_BYTES - 1]);
    if (offset > 0 && data === '') {
      this.#pages.offset = 0;
      return this.load(reader);
    }
    const end = offset + data.length;
    // The two reads are not atomic, so only the data tells whether it is whole.
    const isWhole = offset === 0 && (data.length < STRING_PAGE_BYTES || size <= end);
    return () => {
      this.#viewer.show({ data, offset, size: isWhole ? end : size });
      render(this.#viewer.actions,
        !isWhole && button('Download', () => downloadString(this.subject), { class: 'small' }),
        may('SET') && button('Edit', () => (isWhole ? this.#edit(data) : this.#editLong(size)), { class: 'small' }));
      this.#pages.show(offset, end, isWhole ? end : size);
    };
  }

  #title() {
    return ['Edit ', keyName(this.subject.key)];
  }

  /** @param {Bytes} seen */
  #edit(seen) {
    const { key } = this.subject;
    replaceValue(this.subject, this.#title(), seen, (data) => valueInput('Value', data), (old, data) => replacement(key, old, data));
  }

  /** @param {number} size */
  #editLong(size) {
    if (size > MAX_EDITED_BYTES) return showTooLarge(this.#title());
    const { db, key } = this.subject;
    const waiting = new Dialog(this.#title(), h('p', 'Loading the whole value…'));
    return waiting.prepare(async () => {
      // One byte more reveals a value that has outgrown the limit.
      const [data] = await new Reader(db).read(['GETRANGE', key, 0, MAX_EDITED_BYTES]);
      if (!waiting.isOpen) return;
      waiting.close();
      this.#edit(data);
    });
  }
}
