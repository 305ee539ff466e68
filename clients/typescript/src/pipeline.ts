/** Queues commands, and returns their results in the form of ioredis's `pipeline()` and `multi()`. */

import type { Callback, Command } from 'ioredis';
import { QuartetError } from './errors';
import { type Client, Commander, prefixOf, settle, sourceOf } from './ioredis';
import { type Request, request, requestOf, withSource } from './request';
import { checkTransaction } from './sizes';

type Result = [error: Error | null, result: unknown];
/** `null` if a watched key has changed. */
export type Results = Result[] | null;
/** Commands as arrays, such as `['set', 'k', 'v']`. */
export type CommandList = readonly (readonly [method: string, ...args: unknown[]])[];
type Run = (requests: Request[]) => Promise<unknown[]>;

export class Pipeline extends Commander {
  readonly #client: Client;
  readonly #run: Run;
  readonly #commands: Command[] = [];
  readonly #requests: Request[] = [];
  #results: Promise<Results> | undefined;

  constructor(
    client: Client,
    run: Run,
    private readonly isAtomic: boolean,
    commands: CommandList = [],
  ) {
    super(client);
    this.#client = client;
    this.#run = run;
    for (const [method, ...args] of commands)
      Reflect.apply(Reflect.get(this, method) as () => void, this, args);
  }

  get length(): number {
    return this.#commands.length;
  }

  sendCommand(command: Command): this {
    if (this.#results) throw new QuartetError('cannot add a command after exec(); start a new pipeline');
    const queued = requestOf(command, prefixOf(this.#client));
    const lua = sourceOf(this.#client, command);
    this.#requests.push(lua === undefined ? queued : withSource(queued, lua));
    this.#commands.push(command);
    return this;
  }

  exec(callback?: Callback<Results>): Promise<Results> {
    this.#results ??= this.#execute();
    if (callback) this.#results.then((results) => callback(null, results), callback);
    return this.#results;
  }

  async #execute(): Promise<Results> {
    const results = Promise.all(this.#commands.map(resultOf));
    try {
      const replies = await (this.isAtomic ? this.#transact() : this.#run(this.#requests));
      if (replies === null) return null;
      this.#commands.forEach((command, at) => settle(this.#client, command, replies[at]));
      return await results;
    } catch (error) {
      for (const command of this.#commands) command.reject(error as Error);
      throw error;
    }
  }

  async #transact(): Promise<unknown[] | null> {
    checkTransaction(this.#requests.map(({ words }) => words));
    const replies = await this.#run([request(['multi']), ...this.#requests, request(['exec'])]);
    const outcome = replies.pop() as Error | unknown[] | null;
    if (!(outcome instanceof Error)) return outcome;
    throw Object.assign(outcome, { previousErrors: replies.filter((reply) => reply instanceof Error) });
  }
}

function resultOf(command: Command): Promise<Result> {
  return command.promise.then(
    (result): Result => [null, result],
    (error: Error): Result => [error, undefined],
  );
}
