/** Runs a transaction. A weak one on one key is sent as `WITH … DO MULTI`, so that it has a request ID. */

import { runBatch } from './batch';
import { call } from './call';
import type { Context } from './context';
import { matches, QuartetError } from './errors';
import type { Request, Words } from './request';
import { mayBeWeak } from './terms';

/** Takes the requests from MULTI to EXEC. The last reply is that of EXEC. */
export async function runTransaction(context: Context, requests: Request[]): Promise<unknown[]> {
  const queued = requests.slice(1, -1);
  const key = queued[0]?.key;
  const hasOneKey = queued.every((other) => other.key !== undefined && String(other.key) === String(key));
  if (mayBeWeak(context.terms) && hasOneKey && queued.some(({ mayWrite }) => mayWrite)) {
    const words: Words = ['multi', ...queued.flatMap(({ words }) => [words.length, ...words])];
    try {
      return [(await call(context, { words, key, mayWrite: true, blocks: false })).reply];
    } catch (error) {
      // Older nodes reject this form, as all do if it has a script or an invalid command.
      if (error instanceof QuartetError || !matches(error, /^ERR /)) throw error;
    }
  }
  return runBatch(context, requests);
}
