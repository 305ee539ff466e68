// What a Redis connection would remember for the console: the database, the session token and an
// open transaction.
//
// HTTP has no connection, so the page itself handles SELECT, MULTI, EXEC and DISCARD. It queues the
// commands of a transaction, and sends them together on EXEC.

import { asFailure } from '../api.js';
import { rejections, run, runAll } from '../commands.js';
import { integer } from '../format.js';

export const DATABASES = 16;
/** The commands of one transaction, and of one input. */
export const MAX_COMMANDS = 500;
const BLOCKING = /^(bl|br|bz|bsetnx)/;
/** The number of words of each command that the page handles. */
const WORD_COUNTS = new Map([['multi', 1], ['exec', 1], ['discard', 1], ['select', 2]]);

/** Over HTTP, a command that would wait returns at once. @param {string} name @param {Bytes[]} words @param {unknown} result */
function hasNotWaited(name, words, result) {
  if (name === 'wait' || name === 'waitaof') return true;
  const blocks = BLOCKING.test(name) || (name.startsWith('xread') && words.some((word) => /^block$/i.test(word)));
  return blocks && !result;
}

export class Session {
  #db = '0';
  #token = '';
  /** @type {{ commands: Bytes[][], level: string, hasFailed: boolean } | null} */
  #transaction = null;

  get db() {
    return this.#db;
  }

  /** The number of queued commands, or null outside a transaction. */
  get queued() {
    return this.#transaction?.commands.length ?? null;
  }

  /** Whether a transaction is open that can only be discarded. */
  get isAborted() {
    return this.#transaction?.hasFailed ?? false;
  }

  /** Rejects with the command's error. @param {Bytes[]} words @param {string} level @returns {Promise<ConsoleReply>} */
  async run(words, level) {
    const [name, ownLevel] = words[0].toLowerCase().split(/@(.*)/);
    this.#checkWordCount(name, words);
    if (name === 'multi') return this.#begin(ownLevel ?? level);
    if ((name === 'exec' || name === 'discard') && !ownLevel) return this.#end(name);
    if (this.#transaction) return this.#queue(this.#transaction, words);
    if (name === 'select') return this.select(words[1]);
    const { json, served } = await this.#send(level, (headers) => run(words, this.#db, headers));
    return { ...served, result: json.result, hasNotWaited: hasNotWaited(name, words, json.result) };
  }

  /** @param {Bytes} number */
  select(number) {
    if (!/^(0|[1-9]\d*)$/.test(number) || Number(number) >= DATABASES) {
      throw new Error(`ERR SELECT takes one number from 0 to ${DATABASES - 1}`);
    }
    this.#db = number;
    return { status: 'OK' };
  }

  /** As in Redis, this error aborts a transaction, and that of EXEC also ends it. @param {string} name @param {Bytes[]} words */
  #checkWordCount(name, words) {
    if (!WORD_COUNTS.has(name) || WORD_COUNTS.get(name) === words.length) return;
    const reason = `wrong number of arguments for '${name}' command`;
    if (name === 'exec') {
      this.#transaction = null;
      throw new Error(`EXECABORT Transaction discarded because of: ${reason}`);
    }
    if (this.#transaction) this.#transaction.hasFailed = true;
    throw new Error(`ERR ${reason}`);
  }

  /** @param {string} level */
  #begin(level) {
    if (this.#transaction) throw new Error('ERR MULTI calls can not be nested');
    this.#transaction = { commands: [], level, hasFailed: false };
    return { status: 'OK' };
  }

  /** @param {{ commands: Bytes[][], hasFailed: boolean }} transaction @param {Bytes[]} words */
  async #queue(transaction, words) {
    try {
      if (transaction.commands.length >= MAX_COMMANDS) {
        throw new Error(`ERR a transaction in the console can have at most ${integer(MAX_COMMANDS)} commands`);
      }
      if (/^select$/i.test(words[0])) throw new Error('ERR SELECT is not available in a transaction of the console');
      const [rejection] = await rejections(this.#db, [words]);
      if (rejection) throw new Error(rejection);
    } catch (error) {
      transaction.hasFailed = true;
      throw error;
    }
    transaction.commands.push(words);
    return { status: 'QUEUED' };
  }

  /** @param {string} name @returns {Promise<ConsoleReply>} */
  async #end(name) {
    if (!this.#transaction) throw new Error(`ERR ${name.toUpperCase()} without MULTI`);
    const { commands, level, hasFailed } = this.#transaction;
    this.#transaction = null;
    if (name === 'discard') return { status: 'OK' };
    if (hasFailed) throw new Error('EXECABORT Transaction discarded because of previous errors.');
    if (commands.length === 0) return { result: [] };
    const { json, served } = await this.#send(level, (headers) => runAll('multi-exec', commands, this.#db, headers));
    return { ...served, outcomes: json };
  }

  /** @param {string} level @param {(headers: Record<string, string>) => Promise<{ json: any, headers: Headers }>} request */
  async #send(level, request) {
    const { json, headers } = await request({ consistency: level, 'upstash-sync-token': this.#token }).catch((error) => {
      const { status, message } = asFailure(error);
      throw status === 0 ? new Error(`${message}; the command may have run`, { cause: error }) : error;
    });
    this.#token = headers.get('upstash-sync-token') ?? '';
    return { json, served: { level: headers.get('consistency'), isTentative: headers.get('state') === 'tentative' } };
  }
}
