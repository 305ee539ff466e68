/**
 * Runs what WITH cannot: pipelines, transactions, and commands without a key.
 *
 * A batch sets the level and the session on a private connection, and waits for the confirmation,
 * so that no command can run without them. Its commands have no request IDs and are never resent.
 */

import { type Context, limitsOf, retry } from './context';
import { isTemporary, unknownOutcome } from './errors';
import { RawCommand } from './ioredis';
import type { Link } from './link';
import { checked } from './replies';
import type { Request, Words } from './request';
import { termWords } from './terms';

const GET_TOKEN: Words = ['session', 'token'];
const RESET_TERMS: Words = ['consistency', 'linearizable'];

/** Returns one raw reply or error for each request. */
export function runBatch(context: Context, requests: Request[]): Promise<unknown[]> {
  const batch = new Batch(context);
  const run = () => batch.run(requests).finally(() => batch.close());
  return requests.some(({ blocks }) => blocks) ? run() : context.transport.inTurn(run);
}

/** Keeps its connection from the first command until `close`, as WATCH requires. */
export class Batch {
  #link: Link | undefined;
  #isWatching = false;

  constructor(private readonly context: Context) {}

  async run(requests: Request[]): Promise<unknown[]> {
    const { session, transport } = this.context;
    const [link, sent] = await this.#prepare();
    this.#link = link;
    this.#isWatching = requests.at(-1)?.words[0] === 'watch';
    const blocks = requests.some((request) => request.blocks);
    const replies = await this.#send(link, [...requests.map(({ words }) => words), GET_TOKEN], blocks);
    let token = replies.pop();
    // SESSION TOKEN shares the deadline of a command before it that timed out.
    if (token instanceof Error && link.isOpen) [, token] = await this.#send(link, [RESET_TERMS, GET_TOKEN]);
    // The connection's session may be the cause, and must not delay its next user.
    if ([...replies, token].some(isTemporary)) transport.avoid(link);
    if (token instanceof Error) {
      throw requests.some(({ mayWrite }) => mayWrite) ? unknownOutcome(token) : token;
    }
    session.observe(String(token), sent);
    session.achieved = undefined;
    return replies;
  }

  close(): void {
    if (this.#isWatching) this.#link?.close();
    else if (this.#link) this.context.transport.release(this.#link);
  }

  #prepare(): Promise<[Link, token: string]> {
    const { context } = this;
    if (this.#link) return this.#configure(this.#link, context.session.token ?? 'new');
    return retry(context, async (token) => this.#configure(await context.transport.take(context), token));
  }

  async #configure(link: Link, token: string): Promise<[Link, token: string]> {
    const level: Words = ['consistency', ...termWords(this.context.terms)];
    try {
      (await this.#send(link, [level, ['session', 'resume', token]])).forEach(checked);
      return [link, token];
    } catch (error) {
      if (isTemporary(error)) this.context.transport.avoid(link);
      else link.close();
      throw error;
    }
  }

  #send(link: Link, lines: Words[], blocks = false): Promise<unknown[]> {
    const commands = lines.map((words) => new RawCommand(words));
    return link.exchange(commands, limitsOf(this.context, blocks));
  }
}
