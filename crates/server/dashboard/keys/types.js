// The data types: how a key of each is shown, and how its first content is entered.

import { CollectionView } from './collection.js';
import { HASH, LIST, SET, SORTED_SET } from './collections.js';
import { DocumentView } from './document.js';
import { jsonInput, valueInput } from './inputs.js';
import { STREAM, StreamView } from './stream.js';
import { StringView } from './string.js';

/** @param {Collection} collection @returns {DataType} */
const tabular = (collection) => ({ view: (subject) => new CollectionView(subject, collection), add: collection.add });

/** By the reply to TYPE. @type {Record<string, DataType>} */
export const TYPES = {
  string: {
    view: (subject) => new StringView(subject),
    add: { needs: ['SET'], inputs: () => [valueInput('Value')], edit: (key, [value]) => ({ writes: [['SET', key, value]] }) },
  },
  hash: tabular(HASH),
  list: tabular(LIST),
  set: tabular(SET),
  zset: tabular(SORTED_SET),
  stream: { view: (subject) => new StreamView(subject), add: STREAM.add },
  'ReJSON-RL': {
    view: (subject) => new DocumentView(subject),
    add: { needs: ['JSON.SET'], inputs: () => [jsonInput('{}')], edit: (key, [json]) => ({ writes: [['JSON.SET', key, '$', json]] }) },
  },
};
