// The console's earlier inputs, which the arrow keys recall without losing what is being typed.

const MAX_INPUTS = 50;

export class History {
  /** Newest first. @type {string[]} */
  #inputs = [];
  /** The new input and then the earlier ones, with the edits since the last run. */
  #drafts = [''];
  #position = 0;

  /** @param {HTMLInputElement} box */
  constructor(box) {
    this.box = box;
    box.addEventListener('keydown', (event) => this.#onKey(event));
  }

  /** Moves the input from the box to the history. */
  add() {
    this.#inputs = [this.box.value, ...this.#inputs].slice(0, MAX_INPUTS);
    this.#drafts = ['', ...this.#inputs];
    this.#position = 0;
    this.box.value = '';
  }

  /** Within an input of several lines, the arrows move the caret. @param {KeyboardEvent} event */
  #onKey(event) {
    const step = { ArrowUp: 1, ArrowDown: -1 }[event.key];
    if (!step || event.shiftKey || event.isComposing) return;
    const { value, selectionStart } = this.box;
    const beyondCaret = step > 0 ? value.slice(0, selectionStart ?? 0) : value.slice(selectionStart ?? 0);
    if (beyondCaret.includes('\n') || this.#drafts[this.#position + step] === undefined) return;
    event.preventDefault();
    this.#drafts[this.#position] = value;
    this.#position += step;
    this.box.value = this.#drafts[this.#position];
  }
}
