// The source of a search within one hash, set or sorted set.

import { fieldRows } from './collections.js';
import { MAX_SCAN_COUNT, PAGE_ROWS } from './limits.js';
import { parsePattern } from './pattern.js';
import { Reader } from './redis.js';

/** How much more a request may examine than the one before. */
const GROWTH = 4;

/** @implements {SearchSource<Row>} */
export class ElementSearch {
  /** Elements examined for each match, as far as the previous request has shown. */
  #rarity = 1;
  /** The most that the next request examines. */
  #limit = MAX_SCAN_COUNT;

  /** @param {Subject} subject @param {Scan} scan @param {Bytes} pattern @param {boolean} mayHaveLongFields */
  constructor(subject, scan, pattern, mayHaveLongFields) {
    this.subject = subject;
    this.scan = scan;
    this.pattern = pattern;
    this.mayHaveLongFields = mayHaveLongFields;
  }

  /** @param {string} cursor @param {number} missing @returns {Promise<SearchStep<Row>>} */
  async step(cursor, missing) {
    const { db, key } = this.subject;
    const count = Math.min(this.#limit, Math.max(PAGE_ROWS, Math.ceil(missing * this.#rarity)));
    const command = [this.scan.command, key, cursor, 'MATCH', parsePattern(this.pattern).glob, 'COUNT', count];
    const reader = new Reader(db);
    const [[next, flat]] = await reader.read(this.mayHaveLongFields ? [...command, 'NOVALUES'] : command);
    const rows = this.mayHaveLongFields ? await fieldRows(reader, key, flat) : this.scan.rowsOf(flat);
    this.#rarity = count / Math.max(1, rows.length);
    this.#limit = Math.min(MAX_SCAN_COUNT, GROWTH * count);
    return { found: rows.map((row) => [row.id, row]), cursor: next, examined: count };
  }

  /** @param {Row} row */
  bytesOf = ({ id, value }) => id.length + value.length;
}
