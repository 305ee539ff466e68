// Draws the nodes on a circle with the links between them, as the serving node sees them.

import { h } from './dom.js';
import { count } from './format.js';
import { members } from './status.js';

const [WIDTH, HEIGHT] = [400, 250];
/** In a larger cluster, only links with a problem are drawn. */
const MAX_MESH_NODES = 12;
/** As in `quartet status`. */
const SILENT_AFTER_MS = 1000;

/** @param {Status} status @param {number} from @param {number} to */
export const isCut = (status, from, to) => status.faults.cuts.some((cut) => cut.from === from && cut.to === to);

/** @param {Status} status @param {number} id */
export const isIsolated = (status, id) => members().length > 1 &&
  members().every((other) => other.id === id || (isCut(status, id, other.id) && isCut(status, other.id, id)));

/** @param {Status} status @param {Member} a @param {Member} b */
function linkState(status, a, b) {
  if (isCut(status, a.id, b.id) || isCut(status, b.id, a.id)) return 'cut';
  // A silent node's last report is outdated.
  const witnesses = [[a, b], [b, a]].filter(([node]) => ['up', 'stopping'].includes(node.state));
  if (witnesses.length === 0) return 'unknown';
  const works = witnesses.every(([node, other]) =>
    node.hears.some(([id, ms]) => id === other.id && ms < SILENT_AFTER_MS));
  if (!works) return 'down';
  const isSlow = status.faults.delays.some(({ nodes }) => nodes.includes(a.id) && nodes.includes(b.id));
  return isSlow ? 'delayed' : 'up';
}

/** A name that fits into a node's circle. @param {string} name */
const shortened = (name) => (name.length > 6 ? `${name.slice(0, 3)}…${name.slice(-2)}` : name);

/** The attributes that make a shape a button. @param {string} label @param {() => void} press */
const pressable = (label, press) => ({
  role: 'button',
  tabindex: 0,
  'aria-label': label,
  onclick: press,
  onkeydown(/** @type {KeyboardEvent} */ event) {
    if (event.key !== 'Enter' && event.key !== ' ') return;
    event.preventDefault();
    press();
  },
});

/** @param {Status} status @param {DiagramControls} [controls] makes nodes and links buttons */
export function diagram(status, controls) {
  const nodes = members();
  const radius = Math.max(6, Math.min(25, 170 / nodes.length));
  const places = nodes.map((node, index) => {
    const angle = (2 * Math.PI * (index + (nodes.length % 2 ? 0 : -0.5))) / nodes.length;
    // A triangle and a pentagon leave room for the caption of their top node.
    const [reach, middle] = { 3: [104, 152], 5: [86, 133] }[nodes.length] ?? [controls ? 88 : 100, HEIGHT / 2];
    const scale = nodes.length > 1 ? 1 : 0;
    const [x, y] = [Math.sin(angle) * 130 * scale, -Math.cos(angle) * reach * scale];
    return { node, x: WIDTH / 2 + x, y: middle + y };
  });
  const links = places
    .flatMap((a, index) => places.slice(index + 1).map((b) => ({ a, b })))
    .map(({ a, b }) => ({ a, b, state: linkState(status, a.node, b.node) }));

  const drawn = links.filter(({ state }) => nodes.length <= MAX_MESH_NODES || state !== 'up');
  const lines = drawn.map(({ a, b, state }) => {
    const ends = { x1: a.x, y1: a.y, x2: b.x, y2: b.y };
    const name = `link between nodes ${a.node.id} and ${b.node.id}`;
    const cut = state === 'cut';
    // The diagonals of a square would share their midpoints.
    const share = nodes.length === 4 && Math.abs(places.indexOf(a) - places.indexOf(b)) === 2 ? 0.33 : 0.5;
    const transform = `translate(${a.x + (b.x - a.x) * share} ${a.y + (b.y - a.y) * share})`;
    const action = `${cut ? 'Heal' : 'Cut'} the ${name}`;
    return h(`g.link.${state}`,
      controls ? pressable(action, () => controls.link(a.node.id, b.node.id, cut)) : {},
      !controls && h('title', `The ${name} is ${state}`),
      h('line.target', ends),
      h('line', ends),
      nodes.length <= 5 && (controls || cut) &&
        h('g.handle', { transform }, h('circle', { r: 9 }), h('path', { d: 'M-3-3l6 6m0-6l-6 6' })));
  });

  const circles = places.map(({ node, x, y }) => {
    const isolated = isIsolated(status, node.id);
    const caption = controls ? controls.caption(node.id)
      : nodes.length <= 5 && { label: node.state === 'up' ? `leads ${node.leads}` : node.state, tone: 'plain' };
    // On the sides of a full circle, a caption above or below would touch the next node.
    const side = nodes.length > 5 && Math.abs(x - WIDTH / 2) > 90 ? Math.sign(x - WIDTH / 2) : 0;
    const offset = side
      ? { x: side * (radius + 6), 'text-anchor': side > 0 ? 'start' : 'end' }
      : { y: (radius + 13) * (y < HEIGHT / 2 ? -1 : 1) };
    const action = `${isolated ? 'Reconnect' : 'Isolate'} node ${node.id}`;
    return h('g', { transform: `translate(${x} ${y})` },
      h(`g.node.${isolated || node.state !== 'up' ? 'bad' : 'info'}`,
        controls ? pressable(action, () => controls.node(node.id, isolated)) : {},
        h('circle', { r: radius }),
        h('text', { 'font-size': Math.max(7, radius * 0.72), y: node.region ? -radius / 4 : 0 }, node.id),
        node.region && h('text', { 'font-size': radius * 0.42, y: radius * 0.42 }, shortened(node.region))),
      caption && h(`text.caption.${caption.tone}`, offset, caption.label));
  });

  const totals = ['up', 'delayed', 'cut', 'down', 'unknown']
    .map((state) => ({ state, total: links.filter((link) => link.state === state).length }))
    .filter(({ total }) => total > 0);
  return [
    h('svg.diagram',
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: controls ? 'group' : 'img', 'aria-label': 'Nodes and links' },
      h(nodes.length > 5 ? 'g.dense' : 'g', lines), h('g', circles)),
    h('ul.legend.centered',
      totals.map(({ state, total }) => h(`li.link.${state}`, `${count(total, 'link')} ${state}`))),
  ];
}
