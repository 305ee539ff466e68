// The view of a JSON document, or of the part that a path selects.

import { asFailure } from '../api.js';
import { fromText, toText } from '../bytes.js';
import { h, render } from '../dom.js';
import { bytes, integer } from '../format.js';
import { button, sentence, state } from '../widgets.js';
import { cell, keyName } from './cells.js';
import { replaceValue } from './changes.js';
import { control, jsonInput } from './inputs.js';
import { MAX_EDITED_BYTES } from './limits.js';
import { Viewer } from './viewer.js';

/** A path that begins with `$` returns a list of matches. @param {string} typed @returns {Bytes} */
function rooted(typed) {
  if (typed.startsWith('$')) return fromText(typed);
  return fromText(typed === '' || typed === '.' ? '$' : `$${/^[.[]/.test(typed) ? '' : '.'}${typed}`);
}

/** @implements {ValueView} */
export class DocumentView {
  #path = '$';
  #allowsLarge = false;
  #viewer = new Viewer();
  #box = control('input.mono', { placeholder: '$', type: 'search' });
  #form = h('form.row.toolbar', h('label.inline.grow', 'Path', this.#box), h('button.small', 'Select'));
  #note = h('div');
  element = h('div', this.#form, this.#viewer.element, this.#note);

  /** @param {Subject} subject */
  constructor(subject) {
    this.subject = subject;
    this.#form.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#path = rooted(this.#box.value.trim());
      this.#allowsLarge = false;
      subject.refresh();
    });
  }

  /** @param {Reader} reader */
  async load(reader) {
    const { key } = this.subject;
    const path = this.#path;
    try {
      /** @type {(number[] | 0)[]} */
      const [sizes] = await reader.read(['JSON.DEBUG', 'MEMORY', key, path]);
      const size = (sizes || []).reduce((sum, each) => sum + each, 0);
      if (size > MAX_EDITED_BYTES && !this.#allowsLarge) return () => this.#showInstead(this.#tooLarge(size));
      const [matches] = await reader.read(['JSON.GET', key, path]);
      return () => this.#show(path, matches ?? '[]');
    } catch (error) {
      const { status, message } = asFailure(error);
      if (status !== 400 || path === '$') throw error;
      return () => this.#showInstead(state('The path is invalid', sentence(message), 'bad'));
    }
  }

  /** @param {number} size */
  #tooLarge(size) {
    return state(`This JSON has ${bytes(size)}`, ['Select a part with a path, or ', button('load all of it', () => {
      this.#allowsLarge = true;
      this.subject.refresh();
    }, { class: 'link' })]);
  }

  /** @param {Child} content */
  #showInstead(content) {
    this.#viewer.element.toggleAttribute('hidden', true);
    render(this.#note, content);
  }

  /** @param {Bytes} path @param {Bytes} matches a JSON array */
  #show(path, matches) {
    const { length } = JSON.parse(toText(matches) ?? '[]');
    if (length === 0) return this.#showInstead(state('Nothing matches this path'));
    const data = length === 1 ? matches.slice(1, -1) : matches;
    this.#viewer.element.removeAttribute('hidden');
    this.#viewer.show({ data, isDocument: true });
    render(this.#viewer.actions, length === 1 && this.subject.may('EVAL', 'JSON.GET', 'JSON.SET') &&
      button('Edit', () => this.#edit(path, data), { class: 'small' }));
    return render(this.#note, length > 1 && h('p.note', `${integer(length)} matches. To edit one, select it alone.`));
  }

  /** @param {Bytes} path @param {Bytes} seen */
  #edit(path, seen) {
    const { key } = this.subject;
    const title = ['Edit ', keyName(key), path !== '$' && [' at ', cell(path)]];
    replaceValue(this.subject, title, seen, jsonInput, (old, json) => ({
      guards: [{
        read: ['JSON.GET', key, path],
        expected: `[${old}]`,
        // A path that now has several matches must not replace them all.
        currentOf: (matches) => (JSON.parse(toText(matches) ?? '[]').length === 1 ? matches.slice(1, -1) : null),
      }],
      writes: [['JSON.SET', key, path, json]],
    }));
  }
}
