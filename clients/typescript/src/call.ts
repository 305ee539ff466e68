/**
 * Runs a command with a key as `WITH key level AFTER token [ID id] META TEXT DO command`.
 *
 * Once an attempt may have been applied, the call ends with the command's result or with
 * `UnknownOutcomeError`, never with an error that means "not applied".
 */

import { type Context, limitsOf, retry } from './context';
import {
  ConnectionError,
  isTemporary,
  rejectsRequestId,
  unknownOutcome,
  UnknownOutcomeError,
} from './errors';
import { RawCommand } from './ioredis';
import { type Achieved, checked, fields, parseAchieved } from './replies';
import type { Request } from './request';
import { withRequestId } from './request-ids';
import { termWords } from './terms';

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
  #attempts = 0;

  constructor(
    private readonly context: Context,
    private readonly request: Request,
    private id: string | undefined,
  ) {}

  async run(): Promise<Answer> {
    const canResend = () => this.id !== undefined || !this.#maybeApplied;
    const answer = await retry(this.context, (token) => this.#attempt(token), canResend).catch((error) => {
      throw this.#maybeApplied ? unknownOutcome(error) : error;
    });
    checked(answer.reply);
    return answer;
  }

  async #attempt(token: string): Promise<Answer> {
    let pair = await this.#exchange(token);
    if (rejectsRequestId(pair) && !this.#maybeApplied) {
      // Only the node knows whether the keys share a shard, and which step of a ladder applies.
      this.id = undefined;
      pair = await this.context.transport.inTurn(() => this.#exchange(token));
    }
    const [reply, metadata] = checked(pair) as unknown[];
    const meta = fields(metadata);
    const { session } = this.context;
    if (meta.token) session.observe(String(meta.token), token);
    session.achieved = parseAchieved(meta);
    return { reply, achieved: session.achieved };
  }

  async #exchange(token: string): Promise<unknown> {
    const { key = '', words, mayWrite, blocks } = this.request;
    const { transport, terms, timeoutMs } = this.context;
    const options = [...termWords(terms), 'AFTER', token, ...(this.id ? ['ID', this.id] : [])];
    if (this.context.isWatch) options.push('CHANGES');
    const command = new RawCommand(['with', key, ...options, 'META', 'TEXT', 'DO', ...words], !mayWrite);
    // ioredis resends on its own connections, which is safe only for reads and writes with an ID.
    const isShared = !blocks && timeoutMs === undefined && (!mayWrite || this.id !== undefined);
    const reply = await (isShared
      ? command.sendTo(transport.shared(this.#attempts++))
      : this.#sendPrivately(command));
    // A command that timed out in the queue of ioredis can still be sent later.
    const isUnanswered = reply instanceof ConnectionError || command.transmissions > 1;
    this.#maybeApplied ||= mayWrite && (isUnanswered || reply instanceof UnknownOutcomeError);
    return reply;
  }

  async #sendPrivately(command: RawCommand): Promise<unknown> {
    const { transport } = this.context;
    const link = await transport.take(this.context);
    try {
      const [reply] = await link.exchange([command], limitsOf(this.context, this.request.blocks));
      if (isTemporary(reply) && !this.context.signal?.aborted) transport.avoid(link);
      return reply;
    } finally {
      transport.release(link);
    }
  }
}
