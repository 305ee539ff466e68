// A modal form. It stays open, with everything that was typed, until its action has succeeded.

import { asFailure } from '../api.js';
import { byId, h, render } from '../dom.js';
import { button, sentence } from '../widgets.js';

/** An error with more to show than its message. */
export class Notice extends Error {
  /** @param {string} message @param {Child} detail */
  constructor(message, detail) {
    super(message);
    this.detail = detail;
  }
}

export class Dialog {
  #isDirty = false;
  #isBusy = false;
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
    form.addEventListener('submit', (event) => this.#run(event));
    this.#element.addEventListener('keydown', (event) => {
      if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) this.#run(event);
      if (event.key === 'Escape' && this.#mustStay()) this.#keepOpen(event);
    });
    this.#element.addEventListener('cancel', () => this.close());
    // After Back, it would seem to belong to the key that is then shown.
    addEventListener('hashchange', () => this.#mustStay() || this.close(), { signal: this.#listeners.signal });
    this.#element.setAttribute('aria-labelledby', 'dialog-title');
    this.#element.append(form);
    document.querySelector('main')?.append(this.#element);
    this.#element.showModal();
  }

  get isOpen() {
    return this.#element.open;
  }

  close() {
    this.#listeners.abort();
    this.#element.close();
    this.#element.remove();
    // The button that opened it may be gone.
    if (document.activeElement === document.body) byId('key-name').focus({ preventScroll: true });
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

  /** Runs what loads the content, and shows its error. @param {() => Promise<void>} load */
  prepare(load) {
    load().catch((error) => this.#show(error));
  }

  /** @param {unknown} error */
  #show(error) {
    const { message, status } = asFailure(error);
    this.#alert.replaceChildren(h('div.banner.bad',
      h('p', status === 403 && h('strong', 'No permission. '), sentence(message)),
      error instanceof Notice && error.detail));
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

  /** @param {Event} event */
  async #run(event) {
    event.preventDefault();
    if (this.#isBusy || !this.#action) return;
    this.#setBusy(true);
    this.#alert.replaceChildren();
    try {
      await this.#action();
      this.close();
    } catch (error) {
      this.#show(error);
    }
    this.#setBusy(false);
  }

  /** A write cannot be cancelled, and its outcome must be seen. @param {boolean} isBusy */
  #setBusy(isBusy) {
    this.#isBusy = isBusy;
    this.#submit.setAttribute('aria-disabled', String(isBusy));
    this.#cancel.toggleAttribute('disabled', isBusy);
  }
}
