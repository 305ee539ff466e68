// The keyboard in the list of keys. The list is one tab stop, and the arrow keys move within it.

import { render } from '../dom.js';

/** The rows that Page Up and Page Down skip. */
const PAGE_STEP = 10;

/** @param {Element} row */
const levelOf = (row) => Number(row.getAttribute('aria-level'));

/** Unlike `scrollIntoView`, it does not scroll the page. @param {HTMLElement} row */
function scrollToRow({ parentElement: list, offsetTop, offsetHeight }) {
  if (list && (offsetTop < list.scrollTop || offsetTop + offsetHeight > list.scrollTop + list.clientHeight)) {
    list.scrollTop = offsetTop - list.clientHeight / 2;
  }
}

export class TreeFocus {
  /** The row that had the focus last. @type {string | undefined} */
  #id;
  /** The selected row that was last scrolled to. @type {string | undefined} */
  #selectedId;

  /** @param {HTMLElement} element */
  constructor(element) {
    this.element = element;
    element.addEventListener('keydown', (event) => this.#onKey(event));
    element.addEventListener('focusin', ({ target }) => {
      const rows = this.#rows();
      const row = rows.find((each) => each === target);
      if (row) this.#makeTabStop(row, rows);
    });
  }

  /** Keeps the focus on its row, or near it if the row is gone. @param {Child} content */
  show(content) {
    const index = this.#rows().findIndex((row) => row === document.activeElement);
    const hadFocus = this.element.contains(document.activeElement);
    render(this.element, content);
    const rows = this.#rows();
    const same = rows.find((row) => row.dataset.id === this.#id);
    const selected = rows.find((row) => row.getAttribute('aria-selected') === 'true');
    const row = index < 0 ? selected ?? same ?? rows[0] : same ?? rows[Math.min(index, rows.length - 1)];
    if (selected && selected.dataset.id !== this.#selectedId) scrollToRow(selected);
    this.#selectedId = selected?.dataset.id ?? this.#selectedId;
    if (!row) return;
    row.tabIndex = 0;
    const hasLostFocus = hadFocus && !this.element.contains(document.activeElement);
    if (index < 0 && !hasLostFocus) return;
    this.#makeTabStop(row, rows);
    row.focus({ preventScroll: true });
  }

  #rows() {
    return /** @type {HTMLElement[]} */ ([...this.element.querySelectorAll('[role=treeitem]')]);
  }

  /** @param {HTMLElement} row @param {HTMLElement[]} rows */
  #makeTabStop(row, rows) {
    this.#id = row.dataset.id;
    for (const other of rows) other.tabIndex = other === row ? 0 : -1;
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    const rows = this.#rows();
    const index = rows.findIndex((row) => row === event.target);
    if (index < 0 || event.altKey || event.ctrlKey || event.metaKey) return;
    const row = rows[index];
    const expanded = row.getAttribute('aria-expanded');
    /** @param {number} to */
    const move = (to) => rows[Math.max(0, Math.min(to, rows.length - 1))].focus();
    const toParent = () => rows.slice(0, index).findLast((other) => levelOf(other) < levelOf(row))?.focus();
    /** @type {Partial<Record<string, () => void>>} */
    const actions = {
      ArrowDown: () => move(index + 1),
      ArrowUp: () => move(index - 1),
      PageDown: () => move(index + PAGE_STEP),
      PageUp: () => move(index - PAGE_STEP),
      Home: () => move(0),
      End: () => move(rows.length),
      ArrowRight: () => (expanded === 'false' ? row.click() : expanded && move(index + 1)),
      ArrowLeft: () => (expanded === 'true' ? row.click() : toParent()),
      Delete: () => row.querySelector('button')?.click(),
      Enter: () => row.click(),
      ' ': () => row.click(),
    };
    if (!actions[event.key]) return;
    event.preventDefault();
    actions[event.key]?.();
  }
}
