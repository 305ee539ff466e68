// The position in something that is read page by page, and the buttons that change it.

import { h } from '../dom.js';
import { button } from '../widgets.js';

export class Pages {
  /** Where each page so far began; '' is the beginning. A cursor cannot be computed backwards. */
  #starts = [''];

  /** @param {() => void} onMove */
  constructor(onMove) {
    this.onMove = onMove;
  }

  get position() {
    return this.#starts[this.#starts.length - 1];
  }

  get number() {
    return this.#starts.length;
  }

  /** @param {string} [position] */
  reset(position = '') {
    this.#starts = position === '' ? [''] : ['', position];
  }

  /** @param {Child} label @param {string | null} next where the next page begins, if there is one */
  footer(label, next) {
    const { position } = this;
    /** Disabled buttons would lose the focus. @param {string} name @param {boolean} isPossible @param {() => void} move */
    const step = (name, isPossible, move) => button(name, () => {
      // A second click can come before the next page has loaded.
      if (!isPossible || position !== this.position) return;
      move();
      this.onMove();
    }, { class: 'small', 'aria-disabled': String(!isPossible) });
    return h('div.row.pager', h('span.grow', label), (position !== '' || next !== null) && [
      step('First', position !== '', () => this.reset()),
      step('Previous', position !== '', () => this.#starts.pop()),
      step('Next', next !== null, () => this.#starts.push(next ?? '')),
    ]);
  }
}
