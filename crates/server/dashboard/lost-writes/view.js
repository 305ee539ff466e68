// The Lost writes view: the conflict records of all keys, or of one, and what the list may lack.

import { toUrl } from '../bytes.js';
import { ticking } from '../countdown.js';
import { byId, h, render } from '../dom.js';
import { count, integer, time } from '../format.js';
import { mayRead } from '../identity.js';
import { addressOf, parseAddress } from '../keys/address.js';
import { keyName } from '../keys/cells.js';
import { PAGE_ROWS } from '../keys/limits.js';
import { Pages } from '../keys/pages.js';
import { lostTo } from '../replicas.js';
import { status } from '../status.js';
import { badge, button, failureState, sentence, state, table, unseen } from '../widgets.js';
import { repeatButton } from './repeat.js';
import { ConflictScan } from './scan.js';

/** @type {Record<string, string>} */
const LOST_VALUES = {
  'late expiry': 'An expiry removed this value, although it had changed later. The commands restore it',
  'not restored': 'This value had expired on the other nodes. Review the commands before you run them',
};

let query = parseAddress('');
/** @type {ConflictScan | null} */
let scan = null;
const pages = new Pages(show);

/** @param {{ db: string, key: Bytes }} subject */
export const lostWritesAddress = ({ db, key }) => `#/lost?db=${db}&key=${toUrl(key)}`;

/** @param {{ db: string, key: Bytes }} subject */
const keyLink = ({ db, key }) => h('a', { href: addressOf({ db, match: '', type: '', view: '', key }) }, 'Open the key');

/** @param {LostRow[]} rows */
function keyTable(rows) {
  const groups = [...Map.groupBy(rows, ({ db, key }) => `${db} ${key}`).values()];
  return table('Keys with lost writes', ['Key', 'DB', 'Writes'], groups.map((group) =>
    [h('a', { href: lostWritesAddress(group[0]) }, keyName(group[0].key)), group[0].db, integer(group.length)]));
}

/** @param {LostRow[]} rows */
const writeTable = (rows) => table('Lost writes', ['Write', 'Lost to', unseen('Actions')], rows.map((row) => [
  [row.lines.map((line) => h('div', line.cloneNode(true))), row.isCut && h('small', 'and more'),
    h('span.below', `Database ${row.db}, accepted at ${time(row.takenMs)}. `, keyLink(row))],
  h('small', row.winner ? lostTo(row.winner) : LOST_VALUES[row.reason] ?? row.reason),
  row.mayRepeat && repeatButton(row, show),
]));

/** Why the list may lack records. @param {ConflictScan['progress']} progress @param {number} kept */
function omissions({ total, hidden, hasDropped, errors, isComplete }, kept) {
  const foreign = status?.shards.filter(({ local }) => !local).length ?? 0;
  return [
    !isComplete && 'The file has been read only in part, so the newest records are missing.',
    total > kept && `Only the newest ${integer(kept)} records are listed and counted by key.`,
    foreign > 0 && `This node has no replica of ${count(foreign, 'shard')}, and so lacks their records.`,
    hidden > 0 && `This user may not read ${count(hidden, 'more record')}.`,
    hasDropped && 'The node has dropped records.',
    ...errors.map(sentence),
  ].map((reason) => reason && h('p.note', badge('warn', 'Incomplete'), reason));
}

/** @param {ConflictScan} current */
function scanButton(current) {
  const { isRunning, isComplete } = current.progress;
  const stop = () => {
    current.stop();
    show();
  };
  if (isRunning) return button('Stop', stop, { class: 'small' });
  return isComplete ? button('Refresh', restart, { class: 'small' }) : button('Continue', () => current.run(), { class: 'small' });
}

function show() {
  if (!scan) return;
  const { rows, progress } = scan;
  const first = Number(pages.position);
  const end = Math.min(first + PAGE_ROWS, rows.length);
  render(byId('lost-keys'),
    rows.length > 0 ? keyTable(rows) : state(progress.isComplete ? 'None' : 'None so far'),
    query.key !== undefined && h('p.note', h('a', { href: '#/lost' }, 'Show all keys')));
  render(byId('lost-writes'),
    h('div.row.tally',
      h('span', { role: 'status' }, count(progress.total, 'lost write'), !progress.isComplete && ' so far'),
      h('span.grow', progress.isRunning
        ? `· ${count(progress.pages, 'page')} read`
        : ['· read ', ticking('span', 'elapsed', scan.startedAt)]),
      scanButton(scan)),
    h('div', rows.length > 0 && writeTable(rows.slice(first, end))),
    h('div', rows.length > PAGE_ROWS &&
      pages.footer(`${integer(first + 1)}–${integer(end)} of ${integer(rows.length)}`, end < rows.length ? String(end) : null)),
    progress.failure && failureState(progress.failure),
    omissions(progress, rows.length),
    h('p.note', sentence("this is the serving node's conflict file. `quartet conflicts --all` merges those of all nodes.")));
}

function close() {
  scan?.stop();
  scan = null;
}

function restart() {
  close();
  pages.reset();
  scan = new ConflictScan(query, show);
  scan.run();
}

/** @param {string} parameters */
function open(parameters) {
  query = parseAddress(parameters);
  render(byId('lost-title'), query.key === undefined ? 'Lost writes' : ['Lost writes of ', keyName(query.key)]);
  if (mayRead('status')) return restart();
  close();
  render(byId('lost-keys'));
  return render(byId('lost-writes'), state('This user may not list lost writes'));
}

let hasStatus = false;

/** @type {View} */
export const lostWrites = {
  id: 'lost',
  polls: [{ stop: close }],
  open,
  status: {
    show() {
      if (!hasStatus) show();
      hasStatus = true;
    },
    fail() {},
  },
};
