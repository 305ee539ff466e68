// The fields of the dialogs. Each reads as the arguments that it adds to a command, or throws.

import { fromText, toText } from '../bytes.js';
import { h, render } from '../dom.js';
import { button, sentence } from '../widgets.js';
import { compact, indented, isJson, jsonError } from './json.js';
import { MAX_NEW_FIELDS } from './limits.js';
import { NOTATIONS, isBinary } from './notations.js';

const UNITS_MS = { seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };
const NO_ASSISTANCE = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' };

/** @param {string} selector @param {Attributes} attributes @param {Child} [options] */
export const control = (selector, attributes, options) =>
  /** @type {HTMLInputElement} */ (h(selector, { ...(selector !== 'select' && NO_ASSISTANCE), ...attributes }, options));

/** @param {string[]} names */
const optionsOf = (names) => names.map((name) => h('option', name));

/** A field for any bytes, in a notation that can show them all. @implements {Input} */
class BytesInput {
  #problem = h('p.note', { role: 'alert' });
  #tools = h('span.row');

  /** @param {string} label @param {Bytes} data @param {boolean} isLine */
  constructor(label, data, isLine) {
    this.isLine = isLine;
    this.box = isLine ? control('input.mono', {}) : control('textarea.mono', {});
    this.choice = control('select', { 'aria-label': `Notation of the ${label.toLowerCase()}` }, optionsOf(Object.keys(NOTATIONS)));
    this.notation = isBinary(data) ? 'Hex' : 'Text';
    if (!this.#show(this.notation, data)) this.#show('Escaped', data);
    this.choice.addEventListener('change', () => this.#convert());
    this.box.addEventListener('input', () => this.#showTools());
    this.element = h('div.input', h('label', label, this.box), h('div.row.tools', this.#tools, this.choice), this.#problem);
  }

  read() {
    return [NOTATIONS[this.notation].read(this.box.value)];
  }

  /** Returns false if the notation cannot show the data. @param {string} notation @param {Bytes} data */
  #show(notation, data) {
    const written = NOTATIONS[notation].write(data, this.isLine);
    if (written === null) return false;
    this.box.value = written;
    this.box.setSelectionRange(0, 0);
    this.notation = this.choice.value = notation;
    this.#showTools();
    return true;
  }

  #convert() {
    try {
      if (!this.#show(this.choice.value, this.read()[0])) throw new Error('plain text cannot show all of these bytes');
      render(this.#problem);
    } catch (error) {
      this.choice.value = this.notation;
      render(this.#problem, sentence(/** @type {Error} */ (error).message));
    }
  }

  #showTools() {
    /** @param {string} label @param {(json: string) => string} layout */
    const tool = (label, layout) => button(label, () => (this.box.value = layout(this.box.value)), { class: 'link' });
    const hasJson = !this.isLine && this.notation === 'Text' && isJson(this.box.value);
    render(this.#tools, hasJson && [tool('Indent', indented), tool('Compact', compact)]);
  }
}

/** @param {string} label @returns {Input} */
export const nameInput = (label) => new BytesInput(label, '', true);

/** @param {string} label @param {Bytes} [data] @returns {Input} */
export const valueInput = (label, data = '') => new BytesInput(label, data, false);

/** @param {Bytes} json @returns {Input} */
export function jsonInput(json) {
  const input = valueInput('JSON', fromText(indented(toText(json) ?? '')));
  return {
    element: input.element,
    read() {
      const text = toText(input.read()[0]);
      const error = text === null ? 'it is not UTF-8' : jsonError(text);
      if (error) throw new Error(`this is not valid JSON: ${error}`);
      return [fromText(compact(text ?? ''))];
    },
  };
}

/** @param {string} label @param {string} initial @param {RegExp} valid @param {string} problem @returns {Input} */
export function wordInput(label, initial, valid, problem) {
  const box = control('input.mono', { value: initial });
  return {
    element: h('label', label, box),
    read() {
      if (!valid.test(box.value.trim())) throw new Error(problem);
      return [box.value.trim()];
    },
  };
}

/** @param {string} label @param {Record<string, string>} names by their values @returns {Input} */
export function choiceInput(label, names) {
  const box = control('select', {}, Object.entries(names).map(([value, name]) => h('option', { value }, name)));
  return { element: h('label', label, box), read: () => [box.value] };
}

/** It reads as milliseconds, or as nothing for no expiry. @param {number} [seconds] @returns {Input} */
export function expiryInput(seconds) {
  const amount = control('input', { inputmode: 'decimal', placeholder: 'No expiry', value: seconds });
  const unit = control('select', { 'aria-label': 'Unit' }, optionsOf(Object.keys(UNITS_MS)));
  return {
    element: h('div.row.controls', h('label.grow', 'Time to live', amount), unit),
    read() {
      const typed = amount.value.trim();
      const ms = Math.round(Number(typed) * UNITS_MS[/** @type {keyof typeof UNITS_MS} */ (unit.value)]);
      if (typed === '') return [];
      if (/^\d*\.?\d+$/.test(typed) && ms > 0 && Number.isSafeInteger(ms)) return [String(ms)];
      throw new Error('the time to live must be a positive number such as 90 or 1.5, or empty for no expiry');
    },
  };
}

/** The fields and values of a stream entry. @returns {Input} */
export function pairsInput() {
  /** @type {Input[][]} */
  const pairs = [];
  const rows = h('div.stack');
  const more = button('Add a field', () => add().querySelector('input')?.focus(), { class: 'link' });
  const fewer = button('Remove the last field', () => {
    pairs.pop();
    rows.lastElementChild?.remove();
    showButtons();
    more.focus();
  }, { class: 'link' });
  function showButtons() {
    more.toggleAttribute('hidden', pairs.length >= MAX_NEW_FIELDS);
    fewer.toggleAttribute('hidden', pairs.length <= 1);
  }
  function add() {
    const pair = ['Field', 'Value'].map((name) => nameInput(`${name} ${pairs.length + 1}`));
    pairs.push(pair);
    showButtons();
    return rows.appendChild(h('div.pair', pair.map(({ element }) => element)));
  }
  add();
  return { element: h('div.stack', rows, h('div.row', more, fewer)), read: () => readAll(pairs.flat()) };
}

/** @param {Input[]} inputs */
export const readAll = (inputs) => inputs.flatMap((input) => input.read());
