// The data types: how a key of each is shown, and how its first content is entered.

import { CollectionView } from './collection.js';
import { HASH, LIST, SET, SORTED_SET } from './collections.js';
import { DocumentView } from './document.js';
import { jsonInput, valueInput } from './inputs.js';
import { STREAM, StreamView } from './stream.js';
import { StringView } from './string.js';

/** @param {Collection} collection @returns {DataType} */
const tabular = (collection) =>
  ({ reads: collection.reads, view: (subject) => new CollectionView(subject, collection), create: collection.create, collection });

/** By the reply to TYPE. @type {Record<string, DataType>} */
export const TYPES = {
  string: {
    reads: ['STRLEN', 'GETRANGE'],
    view: (subject) => new StringView(subject),
    create: { needs: ['SET'], inputs: () => [valueInput('Value')], command: (key, [value]) => ['SET', key, value] },
  },
  hash: tabular(HASH),
  list: tabular(LIST),
  set: tabular(SET),
  zset: tabular(SORTED_SET),
  stream: { ...tabular(STREAM), view: (subject) => new StreamView(subject) },
  'ReJSON-RL': {
    reads: ['JSON.DEBUG', 'JSON.GET'],
    view: (subject) => new DocumentView(subject),
    create: { needs: ['JSON.SET'], inputs: () => [jsonInput('{}')], command: (key, [json]) => ['JSON.SET', key, '$', json] },
  },
};
