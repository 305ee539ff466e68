// Runs commands whose arguments and replies are bytes, and asks which of them the user may run.

import { asFailure, exchange, failure } from '../api.js';
import { toText } from '../bytes.js';

/** The second step keeps the view working without a quorum. */
export const LADDER = 'linearizable;250ms,eventual';
/** The HTTP status that a command's error would have outside a pipeline. @type {Record<string, number>} */
const STATUSES = { NOPERM: 403, NOQUORUM: 503, CLUSTERDOWN: 503, BEHIND: 503, TRYAGAIN: 503 };

/** @param {Command} command */
const encoded = (command) => command.map((word) => toText(String(word)) ?? { base64: btoa(String(word)) });

/** @param {unknown} reply @returns {any} */
function decoded(reply) {
  if (Array.isArray(reply)) return reply.map(decoded);
  return typeof reply === 'string' && reply !== 'OK' ? atob(reply) : reply;
}

/** @param {string} db @param {Command} command @param {Record<string, string>} headers */
export async function send(db, command, headers) {
  const { json } = await exchange(`redis/db/${db}`, 'POST', encoded(command), { 'Upstash-Encoding': 'base64', ...headers });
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
    const options = { 'Upstash-Encoding': 'base64', consistency: this.level };
    const { json, headers } = await exchange(`redis/db/${this.db}/pipeline`, 'POST', commands.map(encoded), options);
    const outcomes = /** @type {{ result?: unknown, error?: string }[]} */ (json);
    const error = outcomes.find((outcome) => outcome.error)?.error;
    if (error) throw failure(STATUSES[error.split(' ')[0]] ?? 400, error);
    if (headers.get('consistency') === 'eventual') this.level = 'eventual';
    this.version = headers.get('version') ?? '0';
    this.isTentative ||= headers.get('state') === 'tentative';
    return outcomes.map(({ result }) => decoded(result));
  }
}

/**
 * Whether the user may run each command. Asking is not recorded as a denial. Behind a load
 * balancer, a node of an earlier version may lack the route; the commands then decide.
 * @param {string} db @param {Command[]} commands @returns {Promise<boolean[]>}
 */
export async function mayRun(db, commands) {
  try {
    const { json } = await exchange(`redis/db/${db}/dry-run`, 'POST', commands.map(encoded));
    return json.map((/** @type {object} */ outcome) => 'result' in outcome);
  } catch (error) {
    if (asFailure(error).status === 404) return commands.map(() => true);
    throw error;
  }
}

/** Splits the flat reply of a map. @template T @param {T[]} flat @returns {[T, T][]} */
export const pairsOf = (flat) => flat.flatMap((name, index) => (index % 2 ? [] : [[name, flat[index + 1]]]));
