// The Console view: runs any commands at a chosen level, in one session.
//
// Each line of an input is a command. A later line may rely on an earlier one, so the first error
// ends the input.
//
// A reload ends the session. The tab remembers its database, and whether a transaction was open, for
// the same user only.

import { asFailure, connection, isClosed } from '../api.js';
import { byId, field, h, render } from '../dom.js';
import { count, integer } from '../format.js';
import { identity, identityListeners } from '../identity.js';
import { commandLine, parseCommands } from '../quoting.js';
import { LEVELS, badge, sentence } from '../widgets.js';
import { History } from './history.js';
import { hotKeysPoll, openHotKeys } from './hot-keys.js';
import { errorReply, replyOf } from './replies.js';
import { DATABASES, MAX_COMMANDS, Session } from './session.js';

/** What is repeated of one argument. */
const MAX_ECHOED_BYTES = 4096;
/** Two clusters can share an origin behind a proxy. */
const STORED = `quartet-console ${location.pathname}`;
/** The node means its request, which is only one line of an input. */
const NOTHING_RUN = /; nothing was run$/;

const [line, level, database] = [field('line'), field('level'), field('console-database')];
const inputs = new History(line);
const session = new Session();
/** Commands run in turn, because each needs the session of the one before. */
let queue = Promise.resolve();
let unfinishedInputs = 0;
/** Once the user has acted in this page, the session of the previous one no longer matters. */
let mayRestore = true;

/** @param {(storage: Storage) => void} use */
function withStorage(use) {
  try {
    use(sessionStorage);
  } catch {
    // The browser blocks storage, so a reloaded page starts like a new one.
  }
}

function rememberSession() {
  mayRestore = false;
  const remembered = { user: identity?.user, db: session.db, hadTransaction: session.queued !== null };
  withStorage((storage) => (isClosed() ? storage.removeItem(STORED) : storage.setItem(STORED, JSON.stringify(remembered))));
}

function restoreSession() {
  if (!mayRestore || !identity) return;
  withStorage((storage) => {
    const remembered = JSON.parse(storage.getItem(STORED) ?? 'null');
    if (!remembered || remembered.user !== identity?.user) return;
    database.value = remembered.db;
    session.select(remembered.db);
    render(byId('transaction'), remembered.hadTransaction && h('p.note', badge('warn', 'No transaction'),
      sentence('loading this page has dropped the open transaction. Commands apply at once until the next `MULTI`.')));
  });
  rememberSession();
}

/** @param {number} queued */
const transactionNote = (queued) => (session.isAborted
  ? h('p.note', badge('bad', 'Transaction aborted'),
    sentence('a command was rejected, so `EXEC` would run nothing. Run `DISCARD`, and start again with `MULTI`.'))
  : h('p.note', badge('info', 'In a transaction'),
    sentence(`${count(queued, 'command')} queued. \`EXEC\` runs them, and \`DISCARD\` drops them.`)));

function showSession() {
  const { db, queued } = session;
  database.value = db;
  // The database must not change below commands that are waiting.
  database.disabled = queued !== null || unfinishedInputs > 0;
  level.disabled = queued !== null;
  render(byId('transaction'), queued !== null && transactionNote(queued));
}

/** @param {Bytes[]} words */
function addEntry(words) {
  const log = byId('replies');
  const entry = { words, prompt: h('span', '> '), outcome: h('div.reply', 'Waiting…') };
  log.prepend(h('div.exchange', h('div', entry.prompt, commandLine(words, MAX_ECHOED_BYTES)), entry.outcome));
  if (log.children.length > MAX_COMMANDS) {
    log.lastElementChild?.remove();
    render(byId('dropped-replies'), h('p.note', `Only the newest ${integer(MAX_COMMANDS)} replies are kept.`));
  }
  return entry;
}

/** @param {ReturnType<typeof addEntry>[]} entries @param {string} consistency */
async function runInput(entries, consistency) {
  let hasFailed = false;
  for (const { words, prompt, outcome } of entries) {
    if (hasFailed) {
      render(outcome, badge('warn', 'Not run'), ' An earlier line failed.');
      continue;
    }
    render(prompt, `${session.db}${session.queued === null ? '' : '(TX)'}> `);
    render(outcome, 'Running…');
    try {
      const reply = await session.run(words, consistency);
      render(outcome, replyOf(reply));
      hasFailed = reply.outcomes?.some(({ error }) => error) ?? false;
    } catch (error) {
      render(outcome, errorReply(asFailure(error).message.replace(NOTHING_RUN, '; this command was not run')));
      hasFailed = true;
    }
    rememberSession();
  }
  unfinishedInputs -= 1;
  showSession();
}

/** An invalid input stays in its field. */
function readInput() {
  try {
    const commands = parseCommands(line.value);
    if (commands.length > MAX_COMMANDS) throw new Error(`an input can have at most ${integer(MAX_COMMANDS)} commands`);
    render(byId('input-error'));
    return commands;
  } catch (error) {
    render(byId('input-error'), h('p.note', badge('bad', 'Nothing was run'), sentence(asFailure(error).message)));
    return [];
  }
}

/** @param {Event} event */
function submit(event) {
  event.preventDefault();
  const entries = readInput().map(addEntry);
  if (entries.length === 0) return;
  const consistency = level.value;
  mayRestore = false;
  inputs.add();
  unfinishedInputs += 1;
  showSession();
  queue = queue.then(() => runInput(entries, consistency));
}

byId('command').addEventListener('submit', submit);
line.addEventListener('keydown', (event) => {
  if (event.key === 'Enter' && !event.shiftKey && !event.isComposing) submit(event);
});
database.addEventListener('change', () => {
  session.select(database.value);
  rememberSession();
});
identityListeners.add(restoreSession);
connection.addEventListener('change', () => isClosed() && rememberSession());
addEventListener('beforeunload', (event) => {
  // Nothing may hold up a change of user.
  if (!isClosed() && (session.queued !== null || unfinishedInputs > 0)) event.preventDefault();
});
render(level, LEVELS.map((name) => h('option', name)));
render(database, Array.from({ length: DATABASES }, (_, index) => h('option', index)));

/** @type {View} */
export const commandConsole = { id: 'console', polls: [hotKeysPoll], open: openHotKeys };
