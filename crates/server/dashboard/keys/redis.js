// Runs commands whose arguments and replies are bytes.

import { failure } from '../api.js';
import { run, runAll } from '../commands.js';

/** The second step keeps the view working without a quorum. */
export const LADDER = 'linearizable;250ms,eventual';
/** The HTTP status that a command's error would have outside a pipeline. @type {Record<string, number>} */
const STATUSES = { NOPERM: 403, NOQUORUM: 503, CLUSTERDOWN: 503, BEHIND: 503, TRYAGAIN: 503 };

/** @param {unknown} reply @returns {any} */
function decoded(reply) {
  if (Array.isArray(reply)) return reply.map(decoded);
  return typeof reply === 'string' && reply !== 'OK' ? atob(reply) : reply;
}

/** @param {string} db @param {Command} command @param {Record<string, string>} headers */
export async function send(db, command, headers) {
  const { json } = await run(command, db, headers);
  return decoded(json.result);
}

/** Makes the reads of one update. They all stay at the level that the first one has reached. */
export class Reader {
  level = LADDER;
  /** Of the key that was read last. */
  version = '0';
  isTentative = false;

  /** @param {string} db */
  constructor(db) {
    this.db = db;
  }

  /** Resolves to the replies, or rejects with the first error. @param {Command[]} commands @returns {Promise<any[]>} */
  async read(...commands) {
    const { json: outcomes, headers } = await runAll('pipeline', commands, this.db, { consistency: this.level });
    const error = outcomes.find((outcome) => outcome.error)?.error;
    if (error) throw failure(STATUSES[error.split(' ')[0]] ?? 400, error);
    if (headers.get('consistency') === 'eventual') this.level = 'eventual';
    this.version = headers.get('version') ?? '0';
    this.isTentative ||= headers.get('state') === 'tentative';
    return outcomes.map(({ result }) => decoded(result));
  }
}

/** When a time to live ends, on the browser's clock; null without one. @param {number | bigint} ttlMs */
export const instantOf = (ttlMs) => (ttlMs < 0 ? null : Date.now() + Number(ttlMs));

/** Splits the flat reply of a map. @template T @param {T[]} flat @returns {[T, T][]} */
export const pairsOf = (flat) => flat.flatMap((name, index) => (index % 2 ? [] : [[name, flat[index + 1]]]));
