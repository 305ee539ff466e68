// The header with the cluster, user and node, and the banner that reports a lost connection or login.

import { connection, isClosed } from './api.js';
import { byId, h, render } from './dom.js';
import { time } from './format.js';
import { identity, identityListeners, identityPoll, mayRead, mayUse, mayViewCluster } from './identity.js';
import { logIn, logOut } from './login.js';
import { listeners, members, status } from './status.js';
import { text } from './text.js';
import { badge, button } from './widgets.js';

const LOGINS = { password: 'Logged in with a password', certificate: 'Logged in with a client certificate',
  none: 'This user needs no password' };

export function showHeader() {
  if (isClosed()) return;
  const [id, name, node] = [(identity ?? status)?.cluster, identity?.cluster_name, (identity ?? status)?.node];
  const shortId = id?.slice(0, 8);
  // A restored backup has the name of the original, so the ID is always shown.
  render(byId('cluster-name'), id && [
    h('strong', { title: name ?? 'Name it with CONFIG SET cluster-name' }, name ? text(name) : 'Cluster'),
    ' ', h('code', { title: `Cluster ID ${id}` }, shortId),
  ]);
  const view = document.querySelector('.view:not([hidden]) > h1')?.textContent;
  document.title = [name ?? shortId, view, 'Quartet'].filter(Boolean).join(' · ');
  render(byId('identity'),
    status && h('span.version', `v${status.version}`),
    connection.state === 'online' ? badge('good', node ? `Node ${node}` : 'Connected') : badge('bad', 'Disconnected'));
  render(byId('user'), identity && [
    h('span', { title: LOGINS[identity.login] }, h('small', 'User '), text(identity.user)),
    identity.login === 'password' && button('Log out', logOut),
    identity.login === 'none' && button('Log in', logIn),
  ]);
  byId('cluster-link').hidden = !mayViewCluster();
  byId('lost-link').hidden = !mayRead('status');
  const allowsFaults = mayRead('status') && status?.faults.allowed;
  byId('playground-link').hidden = !(allowsFaults && mayUse('playground'));
  byId('across-label').hidden = !(allowsFaults && mayUse('faults'));
}

function banner() {
  if (connection.state === 'unauthorized') {
    return h('div.banner.bad',
      h('p', h('strong', 'Login required. '), 'The user or password is missing or no longer valid.'),
      button('Log in', () => identityPoll.refresh()));
  }
  const others = members().filter((node) => node.id !== status?.node && node.state === 'up').slice(0, 5);
  return h('div.banner.bad',
    h('p', h('strong', 'This node does not respond. '),
      `The data below is from before ${time(Date.now())}. Retrying automatically.`),
    others.map((node) => h('a', { href: `${location.protocol}//${node.http}/` }, `Open node ${node.id}`)));
}

export function startHeader() {
  listeners.add({ show: showHeader, fail: showHeader });
  identityListeners.add(showHeader);
  connection.addEventListener('change', () => {
    document.body.dataset.connection = connection.state;
    if (isClosed()) return;
    render(byId('connection'), connection.state !== 'online' && banner());
    showHeader();
    // The poll may be on its long interval. The delay prevents a busy loop if only one route fails.
    if (connection.state === 'offline') setTimeout(() => identityPoll.wake(), 2000);
  });
}
