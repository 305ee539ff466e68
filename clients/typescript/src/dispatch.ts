/** Sends a single command in the form that it supports. */

import { runBatch } from './batch';
import { call } from './call';
import { type Context, limitsOf, retry } from './context';
import { ConnectionError, matches } from './errors';
import { RawCommand } from './ioredis';
import type { Node } from './node';
import { checked } from './replies';
import { type Request, withSource, type Words } from './request';
import { checkedSize } from './sizes';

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

/** Runs a command without a level. It is resent only if no node has received it. */
export function executePlain(context: Context, words: Words): Promise<unknown> {
  checkedSize(words);
  let isSent = false;
  const attempt = async (node: Node) => {
    const link = await node.shared();
    if (!link.isOpen) throw new ConnectionError('the connection is closed');
    isSent = true;
    return checked((await link.exchange([new RawCommand(words)], limitsOf(context)))[0]);
  };
  return retry(context, attempt, { isSafe: () => !isSent });
}
