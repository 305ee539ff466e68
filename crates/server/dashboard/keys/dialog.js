// A modal form. It stays open, with everything that was typed, until its action has succeeded.
//
// Invariant: a key that is held or pressed twice, or a double click, confirms nothing that appeared
// after its first press. So the button that overrides a conflict never gets the focus by itself.

import { asFailure } from '../api.js';
import { h, render } from '../dom.js';
import { button, sentence } from '../widgets.js';

/** An action was not applied, but the user can insist on it. */
export class Conflict extends Error {
  /** @param {string} message @param {string} label @param {() => Promise<void>} override @param {Child} [detail] */
  constructor(message, label, override, detail) {
    super(message);
    this.label = label;
    this.override = override;
    this.detail = detail;
  }
}

/** @param {Event} event */
const isSecondClick = (event) => event instanceof MouseEvent && event.detail > 1;

export class Dialog {
  #isDirty = false;
  #isBusy = false;
  #staysOpen = false;
  /** @type {(() => Promise<void>) | null} */
  #action = null;
  #alert = h('div', { role: 'alert' });
  #cancel = button('Close', () => this.close());
  #submit = h('button.primary', { hidden: '' });
  #element = document.createElement('dialog');
  #listeners = new AbortController();

  /** Opens it, without an action so far. @param {Child} title @param {Child[]} content */
  constructor(title, ...content) {
    const form = h('form.stack', { novalidate: '' },
      h('h2', { id: 'dialog-title' }, title), content, this.#alert, h('div.row.buttons', this.#cancel, this.#submit));
    form.addEventListener('input', () => (this.#isDirty = true));
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#run(this.#action);
    });
    this.#submit.addEventListener('click', (event) => isSecondClick(event) && event.preventDefault());
    this.#element.addEventListener('keydown', (event) => {
      if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) {
        event.preventDefault();
        if (!event.repeat) this.#run(this.#action);
      }
      if (event.key === 'Escape' && this.#mustStay()) this.#keepOpen(event);
    });
    this.#element.addEventListener('cancel', () => this.close());
    // After Back, it would seem to belong to the key that is then shown.
    addEventListener('hashchange', () => this.#mustStay() || this.close(), { signal: this.#listeners.signal });
    this.#element.setAttribute('aria-labelledby', 'dialog-title');
    this.#element.append(form);
    document.querySelector('main')?.append(this.#element);
    this.#element.showModal();
    this.#alert.tabIndex = -1;
  }

  get isOpen() {
    return this.#element.open;
  }

  close() {
    this.#listeners.abort();
    this.#element.close();
    this.#element.remove();
    // The button that opened it may be gone.
    const heading = /** @type {HTMLElement | null} */ (document.querySelector('.view:not([hidden]) h2[tabindex]'));
    if (document.activeElement === document.body) heading?.focus({ preventScroll: true });
  }

  /**
   * Sets the action. The dialog closes when it resolves, and shows its error otherwise.
   * @param {string} label @param {() => Promise<void>} action @param {'primary' | 'danger'} [style]
   */
  offer(label, action, style = 'primary') {
    this.#action = action;
    this.#cancel.textContent = 'Cancel';
    this.#submit.textContent = label;
    this.#submit.setAttribute('class', style);
    this.#submit.removeAttribute('hidden');
  }

  /** Keeps it open after the running action, to show the outcome. @param {boolean} keepsAction */
  stay(keepsAction) {
    this.#staysOpen = true;
    this.#cancel.textContent = 'Close';
    if (keepsAction) return;
    this.#action = null;
    this.#submit.setAttribute('hidden', '');
  }

  /** Runs what loads the content, and shows its error. @param {() => Promise<void>} load */
  prepare(load) {
    load().catch((error) => this.#show(error));
  }

  /** @param {unknown} error */
  #show(error) {
    const { message, status } = asFailure(error);
    this.#alert.replaceChildren(h('div.banner.bad',
      h('p', status === 403 && h('strong', 'No permission. '), sentence(message)),
      error instanceof Conflict && [error.detail, h('p', h('button.destructive', {
        type: 'button',
        onclick: (/** @type {Event} */ event) => isSecondClick(event) || this.#run(error.override),
      }, error.label))]));
    this.#alert.scrollIntoView({ block: 'nearest' });
  }

  /** Whether closing would lose what was typed, or the outcome of a write. */
  #mustStay() {
    return this.#action !== null && (this.#isDirty || this.#isBusy);
  }

  /** @param {Event} event */
  #keepOpen(event) {
    event.preventDefault();
    if (!this.#isBusy) render(this.#alert, h('p.note', 'Choose Cancel to discard your changes.'));
  }

  /** @param {(() => Promise<void>) | null} action */
  async #run(action) {
    if (this.#isBusy || !action) return;
    this.#setBusy(true);
    this.#staysOpen = false;
    this.#alert.replaceChildren();
    try {
      await action();
      if (!this.#staysOpen) this.close();
    } catch (error) {
      this.#show(error);
    }
    this.#setBusy(false);
    // The button that had the focus may be gone.
    if (this.isOpen && !this.#element.querySelector(':focus:not([hidden])')) this.#alert.focus();
  }

  /** A write cannot be cancelled, and its outcome must be seen. @param {boolean} isBusy */
  #setBusy(isBusy) {
    this.#isBusy = isBusy;
    this.#submit.setAttribute('aria-disabled', String(isBusy));
    this.#cancel.toggleAttribute('disabled', isBusy);
  }
}
