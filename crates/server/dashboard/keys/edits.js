// Applies an edit only if what it replaces is unchanged.
//
// Where Redis has a conditional command, an edit is that command. Any other edit has guards, each a
// read and its expected reply. A script compares them and makes the writes, in one atomic step.

import { asFailure, failure } from '../api.js';
import { hex } from '../bytes.js';
import { send } from './redis.js';

/**
 * The first argument has a character for each guard: `-` if it expects nil, and otherwise `=`. The
 * expected replies follow, and then the guards' reads and the writes, each after its number of
 * words. The script returns nil if it has written, and otherwise the first guard that failed, with
 * the reply that it got. A script keeps its earlier writes after an error, so all permissions are
 * checked first.
 */
const SCRIPT = `
local guards = #ARGV[1]
local commands, at = {}, guards + 2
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
for index = 1, guards do
  local current = redis.call(unpack(commands[index]))
  if commands[index][1] == 'DESCRIBE' then current = current[1] and current[1][4] or '0' end
  if type(current) == 'number' then current = string.format('%.0f', current) end
  local expected = ARGV[1]:sub(index, index) == '=' and ARGV[index + 1]
  if current ~= expected then return {index - 1, current} end
end
for index = guards + 1, #commands do redis.call(unpack(commands[index])) end`;
/** What the node appends to the error of a command in a script. */
const SCRIPT_POSITION = / script: [\da-f]{40}, on @user_script:\d+\.$/;
/** No response, and the node's own "unknown". */
const UNKNOWN_STATUSES = [0, 504];

export const GONE = 'it no longer exists';

/** An edit was not applied, because what it replaces has changed. */
export class Changed extends Error {
  /** @param {Bytes | null} current what is there now, if anything @param {Guard} [guard] */
  constructor(current, guard) {
    super('the value has changed');
    this.current = current;
    this.guard = guard;
  }
}

/** `crypto.randomUUID` is missing on pages without TLS. */
export const randomId = () => [...crypto.getRandomValues(new Uint8Array(16))].map(hex).join('');

/** For a guard whose read has a reply of its own for "absent". @param {Bytes} absent @returns {Guard['currentOf']} */
export const nullFor = (absent) => (reply) => (reply === absent ? null : reply);

/** A write to a missing key would create it again, without its expiry. @param {Bytes} key @returns {Guard} */
export const stillExists = (key) => ({ read: ['EXISTS', key], expected: '1', obstacle: 'the key no longer exists' });

/**
 * A guard on the whole key. An absent key has the version 0. A busy key never stays unchanged, so
 * the user can waive it.
 * @param {Bytes} key @param {string} version @param {string} doubt @returns {Guard}
 */
export const unchangedSince = (key, version, doubt) => ({ read: ['DESCRIBE', key], expected: version, doubt });

/** An edit by a command that returns 0 or nil if it does nothing. @param {Command} command @param {string} [obstacle] why @returns {Edit} */
export const conditional = (command, obstacle = GONE) => ({
  writes: [command],
  check(reply) {
    if (!reply) throw new Error(`${obstacle}, so nothing was written.`);
  },
});

/** @param {Guard[]} guards @param {Bytes} key @param {Command[]} writes @returns {Command} */
const guarded = (guards, key, writes) => [
  'EVAL', SCRIPT, 1, key,
  guards.map(({ expected }) => (expected === null ? '-' : '=')).join(''), ...guards.map(({ expected }) => expected ?? ''),
  ...[...guards.map(({ read }) => read), ...writes].flatMap((command) => [command.length, ...command]),
];

/** The attempts of one dialog. One that repeats an attempt with an unknown outcome applies once. */
export class Attempts {
  /** The request IDs of those attempts, by their commands. @type {Map<string, string>} */
  #unresolved = new Map();

  /**
   * Rejects with `Changed` if the edit no longer fits.
   * @param {Target} target @param {Edit} edit
   */
  async apply(target, { guards, writes, check, onApplied }) {
    try {
      const reply = await this.#send(target.db, guards ? guarded(guards, target.key, writes) : writes[0]);
      check?.(reply);
      if (guards && reply) {
        const [index, current] = reply;
        const guard = guards[index];
        throw new Changed(current !== null && guard.currentOf ? guard.currentOf(current) : current, guard);
      }
      onApplied?.();
    } finally {
      target.refresh();
    }
  }

  /** @param {string} db @param {Command} command */
  async #send(db, command) {
    const request = JSON.stringify([db, command]);
    const id = this.#unresolved.get(request) ?? randomId();
    try {
      const reply = await send(db, command, { consistency: 'linearizable', 'idempotency-key': `"${id}"` });
      this.#unresolved.delete(request);
      return reply;
    } catch (error) {
      const { status, message } = asFailure(error);
      if (!UNKNOWN_STATUSES.includes(status)) throw failure(status, message.replace(SCRIPT_POSITION, ''));
      this.#unresolved.set(request, id);
      throw new Error(`${message}. The edit may have been applied; trying it again here does not apply it twice.`, { cause: error });
    }
  }
}
