// The node's name in the header, and the banner that reports a lost connection or login.

import { connection } from './api.js';
import { byId, h, render } from './dom.js';
import { time } from './format.js';
import { listeners, members, status, statusPoll } from './status.js';
import { badge, button } from './widgets.js';

function showIdentity() {
  const name = status ? `Node ${status.node}` : 'Connected';
  render(byId('identity'),
    status && h('span.version', `v${status.version}`),
    connection.state === 'online' ? badge('good', name) : badge('bad', 'Disconnected'));
  byId('playground-link').hidden = byId('across-label').hidden = !status?.faults.allowed;
}

function banner() {
  if (connection.state === 'unauthorized') {
    return h('div.banner.bad',
      h('p', h('strong', 'Login required. '), 'The user or password is missing or no longer valid.'),
      button('Log in', () => statusPoll.refresh()));
  }
  const others = members().filter((node) => node.id !== status?.node && node.state === 'up').slice(0, 5);
  return h('div.banner.bad',
    h('p', h('strong', 'This node does not respond. '),
      `The data below is from before ${time(Date.now())}. Retrying automatically.`),
    others.map((node) => h('a', { href: `${location.protocol}//${node.http}/` }, `Open node ${node.id}`)));
}

export function startHeader() {
  listeners.add({ show: showIdentity, fail: showIdentity });
  connection.addEventListener('change', () => {
    render(byId('connection'), connection.state !== 'online' && banner());
    document.body.dataset.connection = connection.state;
    showIdentity();
    // The status may be on a long interval. The delay prevents a busy loop if only one route fails.
    if (connection.state === 'offline') setTimeout(() => statusPoll.wake(), 2000);
  });
}
