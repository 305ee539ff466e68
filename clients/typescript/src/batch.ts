/**
 * Runs what WITH cannot: pipelines, transactions, and commands without a key.
 *
 * A batch sets the level and the session on its own connection, and waits for the confirmation,
 * so that no command can run without them. Its commands have no request IDs and are never resent.
 */

import { type Context, limitsOf, retry } from './context';
import { isTemporary, tokenWithoutStrandedWrites, unknownOutcome } from './errors';
import { RawCommand } from './ioredis';
import type { Link } from './link';
import type { Node } from './node';
import { checked } from './replies';
import type { Request, Words } from './request';
import { termWords } from './terms';

const GET_TOKEN: Words = ['session', 'token'];
/** If MULTI were rejected later, the commands after it would run one by one. */
const TEST_MULTI: Words[] = [['multi'], ['discard']];
const RESET_TERMS: Words = ['consistency', 'linearizable'];

/** Returns one raw reply or error for each request. */
export function runBatch(context: Context, requests: Request[]): Promise<unknown[]> {
  const batch = new Batch(context);
  const run = () => batch.run(requests).finally(() => batch.close());
  return requests.some(({ blocks }) => blocks) ? run() : context.transport.inTurn(run);
}

/** Keeps its connection from the first command until `close`, as WATCH requires. */
export class Batch {
  #place: [Node, Link] | undefined;
  #isWatching = false;

  constructor(private readonly context: Context) {}

  async run(requests: Request[]): Promise<unknown[]> {
    const { session, transport } = this.context;
    const isFirst = this.#place === undefined;
    const [node, link, sent] = await this.#prepare(requests);
    this.#place = [node, link];
    this.#isWatching = requests.at(-1)?.words[0] === 'watch';
    const blocks = requests.some((request) => request.blocks);
    const replies = await this.#send(link, [...requests.map(({ words }) => words), GET_TOKEN], blocks);
    let token = replies.pop();
    // SESSION TOKEN shares the deadline of a command before it that timed out.
    if (token instanceof Error && link.isOpen) [, token] = await this.#send(link, [RESET_TERMS, GET_TOKEN]);
    // The connection's session may be the cause, and must not delay its next user.
    if ([...replies, token].some(isTemporary)) {
      link.close();
      transport.avoid(node);
    }
    if (token instanceof Error) {
      throw requests.some(({ mayWrite }) => mayWrite) ? unknownOutcome(token) : token;
    }
    const stranded = replies.find(tokenWithoutStrandedWrites);
    if (stranded === undefined || !session.recover(sent, stranded)) {
      session.observe(String(token), sent);
    } else if (isFirst && hasAppliedNothing(requests, replies)) {
      this.#place = undefined;
      return this.run(requests);
    }
    session.achieved = undefined;
    return replies;
  }

  close(): void {
    if (!this.#place) return;
    const [node, link] = this.#place;
    if (this.#isWatching) link.close();
    else node.release(link);
  }

  async #prepare([first]: Request[]): Promise<[Node, Link, token: string]> {
    const { context } = this;
    if (this.#place) return this.#configure(...this.#place, context.session.token ?? 'new', []);
    const tests = ['multi', 'watch'].includes(first?.words[0] ?? '') ? TEST_MULTI : [];
    return retry(context, async (node, token) =>
      this.#configure(node, await node.take(context), token, tests),
    );
  }

  async #configure(
    node: Node,
    link: Link,
    token: string,
    tests: Words[],
  ): Promise<[Node, Link, token: string]> {
    const level: Words = ['consistency', ...termWords(this.context.terms)];
    try {
      (await this.#send(link, [level, ['session', 'resume', token], ...tests])).forEach(checked);
      return [node, link, token];
    } catch (error) {
      link.close();
      throw error;
    }
  }

  #send(link: Link, lines: Words[], blocks = false): Promise<unknown[]> {
    const commands = lines.map((words) => new RawCommand(words));
    return link.exchange(commands, limitsOf(this.context, blocks));
  }
}

/** Whether stranded writes have failed every command that may write. */
function hasAppliedNothing(requests: Request[], replies: unknown[]): boolean {
  if (requests[0]?.words[0] === 'multi') return tokenWithoutStrandedWrites(replies.at(-1)) !== undefined;
  return requests.every(({ mayWrite }, at) => !mayWrite || tokenWithoutStrandedWrites(replies[at]));
}
