// Applies an edit only if what it replaces is unchanged.
//
// Where Redis has a conditional command, an edit is that command. Any other edit has a guard: a
// read and its expected reply. A script compares them and makes the writes, in one atomic step.

import { asFailure, failure } from '../api.js';
import { hex } from '../bytes.js';
import { send } from './redis.js';

/**
 * The arguments are the expected reply, and then the guard's read and the writes, each after its
 * number of words. The script returns nil if it has written, and otherwise the reply that it got.
 * A script keeps its earlier writes after an error, so all permissions are checked first.
 */
const SCRIPT = `
local commands, at = {}, 2
while ARGV[at] do
  local last = at + tonumber(ARGV[at])
  commands[#commands + 1] = {unpack(ARGV, at + 1, last)}
  at = last + 1
end
for _, command in ipairs(commands) do
  if not redis.acl_check_cmd(unpack(command)) then
    return redis.error_reply('NOPERM this user may not run ' .. command[1] .. ' on this key')
  end
end
local current = redis.call(unpack(commands[1]))
if commands[1][1] == 'DESCRIBE' then current = current[1] and current[1][4] or '0' end
if type(current) == 'table' then current = table.concat(current, ' ') end
if type(current) == 'number' then current = string.format('%.0f', current) end
if current ~= ARGV[1] then return {current} end
for index = 2, #commands do redis.call(unpack(commands[index])) end`;
/** What the node appends to the error of a command in a script. */
const SCRIPT_POSITION = / script: [\da-f]{40}, on @user_script:\d+\.$/;
/** No response, and the node's own "unknown". */
const UNKNOWN_STATUSES = [0, 504];

/** An edit was not applied, because what it replaces has changed. */
export class Changed extends Error {
  /** @param {Bytes | null} current what is there now, if anything */
  constructor(current) {
    super('the value has changed');
    this.current = current;
  }
}

/** `crypto.randomUUID` is missing on pages without TLS. */
export const randomId = () => [...crypto.getRandomValues(new Uint8Array(16))].map(hex).join('');

/** For a guard whose read has a reply of its own for "absent". @param {Bytes} absent @returns {Guard['currentOf']} */
export const nullFor = (absent) => (reply) => (reply === absent ? null : reply);

/** A guard on the whole key. An absent key has the version 0. @param {Bytes} key @param {string} version @returns {Guard} */
export const unchangedSince = (key, version) => ({ read: ['DESCRIBE', key], expected: version, currentOf: nullFor('0') });

/** An edit by a command that returns 0 or nil if it does nothing. @param {Command} command @returns {Edit} */
export const conditional = (command) => ({
  writes: [command],
  check(reply) {
    if (!reply) throw new Changed(null);
  },
});

/** @param {Guard} guard @param {Bytes} key @param {Command[]} writes @returns {Command} */
const guarded = ({ read, expected }, key, writes) =>
  ['EVAL', SCRIPT, 1, key, expected, ...[read, ...writes].flatMap((command) => [command.length, ...command])];

/** The attempts of one dialog. One that repeats an attempt with an unknown outcome applies once. */
export class Attempts {
  /** @type {{ request: string, id: string } | null} */
  #unresolved = null;

  /**
   * Rejects with `Changed` if the edit no longer fits.
   * @param {Pick<Subject, 'db' | 'key' | 'refresh'>} subject @param {Edit} edit
   */
  async apply(subject, { guard, writes, check }) {
    const command = guard ? guarded(guard, subject.key, writes) : writes[0];
    const reply = await this.#send(subject.db, command).finally(() => subject.refresh());
    check?.(reply);
    if (!guard || !reply) return;
    const [current] = reply;
    throw new Changed(current !== null && guard.currentOf ? guard.currentOf(current) : current);
  }

  /** @param {string} db @param {Command} command */
  async #send(db, command) {
    const request = JSON.stringify(command);
    const id = request === this.#unresolved?.request ? this.#unresolved.id : randomId();
    try {
      const reply = await send(db, command, { consistency: 'linearizable', 'idempotency-key': `"${id}"` });
      this.#unresolved = null;
      return reply;
    } catch (error) {
      const { status, message } = asFailure(error);
      if (!UNKNOWN_STATUSES.includes(status)) throw failure(status, message.replace(SCRIPT_POSITION, ''));
      this.#unresolved = { request, id };
      throw new Error(`${message}. The edit may have been applied; trying it again here does not apply it twice.`, { cause: error });
    }
  }
}
