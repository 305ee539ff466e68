// The address of the Keys view. It holds the search and the selected key, so it can be shared.

import { fromUrl, toUrl } from '../bytes.js';
import { identity } from '../identity.js';
import { patternOf } from './pattern.js';

/** `prefix` is the search in the addresses of earlier releases. @param {string} parameters @returns {KeyQuery} */
export function parseAddress(parameters) {
  const pairs = parameters.split('&').map((pair) => pair.split(/=(.*)/));
  /** @type {Partial<Record<string, Bytes>>} */
  const given = Object.fromEntries(pairs.map(([name, value = '']) => [name, fromUrl(value)]));
  return {
    db: String(Number.parseInt(given.db ?? String(identity?.databases[0])) || 0),
    match: given.match ?? patternOf(given.prefix ?? ''),
    type: given.type ?? '',
    view: given.view ?? '',
    key: given.key,
  };
}

/** @param {KeyQuery} query */
export function addressOf({ key, ...search }) {
  const pairs = Object.entries(search).filter(([, value]) => value !== '');
  if (key !== undefined) pairs.push(['key', key]);
  return `#/keys?${pairs.map(([name, value]) => `${name}=${toUrl(value)}`).join('&')}`;
}

/** The current address with these changes. @param {Partial<KeyQuery>} changes */
export const addressWith = (changes) => addressOf({ ...parseAddress(location.hash.split(/\?(.*)/)[1] ?? ''), ...changes });

/** By default, the results of a search are a plain list. @param {KeyQuery} query */
export const isTree = ({ view, match }) => (view ? view === 'tree' : match === '');
