/** Sends a single command in the form that it supports. */

import { runBatch } from './batch';
import { call } from './call';
import { type Context, retry } from './context';
import { matches } from './errors';
import { checked } from './replies';
import { type Request, withSource } from './request';

/** Returns the raw reply. `lua` is the source of an EVALSHA, in case the cluster lacks it. */
export async function execute(context: Context, request: Request, lua?: string): Promise<unknown> {
  try {
    if (request.key !== undefined) return (await call(context, request)).reply;
    const runAlone = async () => checked((await runBatch(context, [request]))[0]);
    return await (request.mayWrite ? runAlone() : retry(context, runAlone));
  } catch (error) {
    if (lua === undefined || !matches(error, /^NOSCRIPT /)) throw error;
    return execute(context, withSource(request, lua));
  }
}
