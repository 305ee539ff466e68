// The position in a long value: the buttons that page through it, and a field that jumps to a byte.

import { h, render } from '../dom.js';
import { count, integer } from '../format.js';
import { button } from '../widgets.js';
import { control } from './inputs.js';
import { STRING_PAGE_BYTES } from './limits.js';

export class BytePages {
  offset = 0;
  #label = h('span.grow');
  #box = control('input.jump', { type: 'number', min: 1, required: '', 'aria-label': 'Go to byte', placeholder: 'Byte' });
  #jump = h('span.row', this.#box, button('Go', () => this.#go(), { class: 'small' }));
  #steps = h('span.row');
  element = h('div.row.pager', this.#label, this.#jump, this.#steps);

  /** @param {() => void} onMove */
  constructor(onMove) {
    this.onMove = onMove;
    this.#box.addEventListener('keydown', (event) => {
      if (event.key !== 'Enter') return;
      // In a dialog, Enter would submit the edit.
      event.preventDefault();
      this.#go();
    });
  }

  #go() {
    if (this.#box.reportValidity()) this.#move(this.#box.valueAsNumber - 1);
  }

  /** @param {number} offset where the page that is shown begins @param {number} end @param {number} size of the whole value */
  show(offset, end, size) {
    const isWhole = offset === 0 && end >= size;
    /** Disabled buttons would lose the focus. @param {string} name @param {boolean} isPossible @param {number} to */
    const step = (name, isPossible, to) =>
      button(name, () => isPossible && this.#move(to), { class: 'small', 'aria-disabled': String(!isPossible) });
    this.#box.max = String(size);
    this.#jump.toggleAttribute('hidden', isWhole);
    render(this.#label, isWhole ? count(size, 'byte') : `Bytes ${integer(offset + 1)}–${integer(end)} of ${integer(size)}`);
    render(this.#steps, !isWhole && [
      step('First', offset > 0, 0),
      step('Previous', offset > 0, offset - STRING_PAGE_BYTES),
      step('Next', end < size, end),
      step('Last', end < size, size - STRING_PAGE_BYTES),
    ]);
  }

  /** @param {number} offset */
  #move(offset) {
    this.offset = Math.max(0, offset);
    this.onMove();
  }
}
