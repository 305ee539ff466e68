// Reads the lost writes in the serving node's conflict file.
//
// The file begins with its oldest record and can be large. So the scan reads all of it, counts the
// records, and keeps only the beginning of the newest ones.

import { asFailure, request } from '../api.js';
import { fromApi, toUrl } from '../bytes.js';
import { mayRun } from '../commands.js';
import { MAX_CELL_BYTES, MAX_RESULT_BYTES, MAX_ROWS } from '../keys/limits.js';
import { commandLine } from '../quoting.js';
import { guardOf } from './repeat.js';

/** What a row shows of a record. */
const MAX_SHOWN_COMMANDS = 3;
const MAX_SHOWN_WORDS = 12;
/** The problems with the file that are listed. */
const MAX_ERRORS = 5;

export class ConflictScan {
  /** By their IDs, oldest first. @type {Map<string, LostRow>} */
  #rows = new Map();
  #keyBytes = 0;
  /** @type {string | null} */
  #cursor = '';
  /** Tells a run that it has been stopped. */
  #runs = 0;
  #path = 'admin/conflicts?routine=false';
  /** What has been read so far. */
  #tally = { total: 0, hidden: 0, pages: 0, hasDropped: false, errors: /** @type {string[]} */ ([]) };
  #isRunning = false;
  /** @type {Failure | null} */
  #failure = null;
  startedAt = Date.now();

  /** @param {KeyQuery} query without a key, it selects all databases @param {() => void} onProgress */
  constructor({ db, key }, onProgress) {
    if (key !== undefined) this.#path += `&db=${db}&key=${toUrl(key)}`;
    this.onProgress = onProgress;
  }

  /** Newest first. */
  get rows() {
    return [...this.#rows.values()].reverse();
  }

  get progress() {
    return { ...this.#tally, isRunning: this.#isRunning, isComplete: this.#cursor === null, failure: this.#failure };
  }

  /** Continues to the end of the file. It never rejects. */
  async run() {
    const run = ++this.#runs;
    this.#isRunning = true;
    this.#failure = null;
    while (this.#isRunning) {
      this.onProgress();
      const outcome = await this.#read(this.#cursor ?? '').catch(asFailure);
      if (run !== this.#runs) return;
      if (outcome instanceof Error) this.#failure = outcome;
      else this.#add(outcome.page, outcome.rows);
      this.#isRunning = !this.#failure && this.#cursor !== null;
    }
    this.onProgress();
  }

  stop() {
    this.#runs += 1;
    this.#isRunning = false;
  }

  /** @param {string} cursor */
  async #read(cursor) {
    /** @type {ConflictPage} */
    const page = await request(this.#path + (cursor && `&cursor=${cursor}`));
    const rows = page.records.slice(-MAX_ROWS).map((record) => rowOf(record, cursor));
    await findRepeatable(rows, page.records.slice(-MAX_ROWS));
    return { page, rows };
  }

  /** @param {ConflictPage} page @param {LostRow[]} rows */
  #add(page, rows) {
    const tally = this.#tally;
    this.#cursor = page.cursor;
    tally.pages += 1;
    tally.total += new Set(page.records.map(({ id }) => id).filter((id) => !this.#rows.has(id))).size;
    tally.hidden += page.hidden;
    tally.hasDropped ||= page.has_dropped;
    tally.errors = [...new Set([...tally.errors, ...page.errors])].slice(0, MAX_ERRORS);
    for (const row of rows) {
      if (!this.#rows.has(row.id)) this.#keyBytes += row.key.length;
      this.#rows.set(row.id, row);
    }
    for (const [id, { key }] of this.#rows) {
      if (this.#rows.size <= MAX_ROWS && this.#keyBytes <= MAX_RESULT_BYTES) break;
      this.#rows.delete(id);
      this.#keyBytes -= key.length;
    }
  }
}

/** @param {ConflictRecord} record @param {string} cursor of its page @returns {LostRow} */
function rowOf({ id, db, key, operation, reason, superseded_by: winner, taken_ms: takenMs, commands }, cursor) {
  const lines = commands.slice(0, MAX_SHOWN_COMMANDS).map((words) => words.slice(0, MAX_SHOWN_WORDS).map(fromApi));
  return {
    id, db: String(db), key: fromApi(key), operation, takenMs, cursor, reason, winner,
    lines: lines.map((words) => commandLine(words, MAX_CELL_BYTES)),
    isCut: lines.flat().length < commands.flat().length,
    mayRepeat: false,
  };
}

/** Asks once for each database, about one command of each name. @param {LostRow[]} rows @param {ConflictRecord[]} records */
async function findRepeatable(rows, records) {
  const questions = rows.map((row, index) => {
    const byName = new Map(records[index].commands.map((words) => [words[0].text, words]));
    // Permissions do not depend on the arguments after the key.
    const samples = [...byName.values()].map(([name, , ...rest]) => [name.text, row.key, ...rest.slice(0, MAX_SHOWN_WORDS).map(() => '0')]);
    return { row, commands: [...guardOf(row.key), ...samples] };
  });
  for (const [db, group] of Map.groupBy(questions.filter(({ row }) => row.reason === 'superseded'), ({ row }) => row.db)) {
    const allowed = await mayRun(db, group.flatMap(({ commands }) => commands));
    for (const { row, commands } of group) row.mayRepeat = !allowed.splice(0, commands.length).includes(false);
  }
}
