// The keyboard in a table of elements. Only one row's buttons are tab stops, so that the controls
// after the table are near. The arrow keys change that row.

import { render } from '../dom.js';

export class RowFocus {
  #index = 0;

  /** @param {Element} element */
  constructor(element) {
    this.element = element;
    element.addEventListener('keydown', (event) => this.#onKey(/** @type {KeyboardEvent} */ (event)));
    element.addEventListener('focusin', ({ target }) => {
      const index = this.#rows().findIndex((buttons) => buttons.some((button) => button === target));
      if (index >= 0) this.#select(index);
    });
  }

  /** Keeps the focus on its element when the rows shift. @param {Child} content */
  show(content) {
    const label = this.#rows().flat().find((button) => button === document.activeElement)?.ariaLabel;
    render(this.element, content);
    this.#select(this.#index);
    if (!label || document.activeElement?.ariaLabel === label) return;
    const rows = this.#rows();
    (rows.flat().find((button) => button.ariaLabel === label) ?? rows[this.#index]?.[0])?.focus({ preventScroll: true });
  }

  /** The buttons of each row that has any. */
  #rows() {
    const all = [...this.element.querySelectorAll('tbody tr')].map((row) => [...row.querySelectorAll('button')]);
    return all.filter((buttons) => buttons.length > 0);
  }

  /** @param {number} wanted */
  #select(wanted) {
    const rows = this.#rows();
    this.#index = Math.max(0, Math.min(wanted, rows.length - 1));
    rows.forEach((buttons, index) => buttons.forEach((button) => (button.tabIndex = index === this.#index ? 0 : -1)));
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!step || !(event.target instanceof HTMLButtonElement)) return;
    event.preventDefault();
    const { textContent } = event.target;
    const buttons = this.#rows()[this.#index + step] ?? [];
    (buttons.find((button) => button.textContent === textContent) ?? buttons[0])?.focus();
  }
}
