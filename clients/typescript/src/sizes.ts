/** The limits on the size of a command. The node also checks which of its arguments is the long one. */

import { TooLargeError } from './errors';
import type { Word, Words } from './request';

const MIB = 1024 * 1024;
/** These store strings or values of fields. */
const STORE_VALUES = new Set(
  'append getset hmset hset hsetex hsetnx mset msetex msetnx psetex set setex setnx setrange'.split(' '),
);
const TRANSACTION_MIB = 96;

/** The MiB of an argument, and of the whole command. */
function limitsOf(name: string): [argument: number, command: number] {
  if (name === 'restore') return [96, 96];
  return STORE_VALUES.has(name) ? [64, 96] : [8, 32];
}

function sizeOf(word: Word): number {
  return typeof word === 'number' ? 0 : Buffer.byteLength(word);
}

/** Returns the bytes of a command, or throws if it exceeds a limit. */
export function checkedSize(words: Words): number {
  const [argumentMib, commandMib] = limitsOf(words[0].toLowerCase());
  let total = 0;
  for (const word of words) {
    const size = sizeOf(word);
    if (size > argumentMib * MIB) {
      throw new TooLargeError(`value is longer than ${argumentMib} MiB: split it into smaller values`);
    }
    total += size;
  }
  if (total > commandMib * MIB) {
    throw new TooLargeError(`command is longer than ${commandMib} MiB: split it into several commands`);
  }
  return total;
}

export function checkTransaction(commands: Words[]): void {
  if (commands.reduce((total, words) => total + checkedSize(words), 0) > TRANSACTION_MIB * MIB) {
    throw new TooLargeError(`transaction is longer than ${TRANSACTION_MIB} MiB: split it into several`);
  }
}
