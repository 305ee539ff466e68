/**
 * Runs a command with a key as `WITH key level AFTER token [ID id] META TEXT DO command`.
 *
 * Once an attempt may have been applied, the call ends with the command's result or with
 * `UnknownOutcomeError`, never with an error that means "not applied".
 */

import { type Context, limitsOf, retry } from './context';
import { ConnectionError, rejectsRequestId, unknownOutcome, UnknownOutcomeError } from './errors';
import { RawCommand } from './ioredis';
import type { Node } from './node';
import { type Achieved, checked, fields, parseAchieved } from './replies';
import type { Request } from './request';
import { withRequestId } from './request-ids';
import { termWords } from './terms';

/** Shards remember request IDs for ten minutes, and the process may be suspended for longer. */
const MAX_ID_AGE_MS = 480_000;

interface Answer {
  readonly reply: unknown;
  readonly achieved: Achieved;
}

export function call(context: Context, request: Request): Promise<Answer> {
  const run = (id?: string) => new Call(context, request, id).run();
  return request.mayWrite && !request.blocks ? withRequestId(run) : run();
}

class Call {
  #maybeApplied = false;
  readonly #expiresAt = performance.now() + MAX_ID_AGE_MS;
  /** Only the wall clock counts a suspend of the machine at so low a cost. */
  readonly #expiresAtDate = Date.now() + MAX_ID_AGE_MS;

  constructor(
    private readonly context: Context,
    private readonly request: Request,
    private id: string | undefined,
  ) {}

  async run(): Promise<Answer> {
    const { context, request } = this;
    // Watches and locks stay at a node that works, instead of returning to a failed leader.
    const policy = {
      key: context.timeoutMs === undefined ? request.key : undefined,
      isSafe: () => this.#canResend(),
      blocks: request.blocks,
    };
    const answer = await retry(context, (node, token) => this.#attempt(node, token), policy).catch(
      (error) => {
        throw this.#maybeApplied ? unknownOutcome(error) : error;
      },
    );
    checked(answer.reply);
    return answer;
  }

  #canResend(): boolean {
    if (!this.#maybeApplied) return true;
    return this.id !== undefined && performance.now() < this.#expiresAt && Date.now() < this.#expiresAtDate;
  }

  async #attempt(node: Node, token: string): Promise<Answer> {
    let pair = await this.#exchange(node, token);
    if (rejectsRequestId(pair) && !this.#maybeApplied) {
      // Only the node knows whether the keys share a shard, and which step of a ladder applies.
      this.id = undefined;
      pair = await this.#exchange(node, token);
    }
    const [reply, metadata] = checked(pair) as unknown[];
    const meta = fields(metadata);
    const { session } = this.context;
    if (meta.token) session.observe(String(meta.token), token);
    session.achieved = parseAchieved(meta);
    return { reply, achieved: session.achieved };
  }

  async #exchange(node: Node, token: string): Promise<unknown> {
    const { key = '', words, mayWrite, blocks } = this.request;
    const { terms, timeoutMs } = this.context;
    const options = [...termWords(terms), 'AFTER', token, ...(this.id ? ['ID', this.id] : [])];
    if (this.context.isWatch) options.push('CHANGES');
    const command = new RawCommand(['with', key, ...options, 'META', 'TEXT', 'DO', ...words]);
    const [limits, isShared] = [limitsOf(this.context, blocks), !blocks && timeoutMs === undefined];
    const link = await (isShared ? node.shared() : node.take(limits));
    try {
      if (!this.#canResend()) throw new ConnectionError('the request ID has expired');
      if (!link.isOpen) throw new ConnectionError('the connection is closed');
      const [reply] = await link.exchange([command], limits);
      this.#maybeApplied ||=
        mayWrite && (reply instanceof ConnectionError || reply instanceof UnknownOutcomeError);
      return reply;
    } finally {
      if (!isShared) node.release(link);
    }
  }
}
