// Logs in and out. The browser stores one password for all tabs (see `whoami.rs` and `logout.rs`).
//
// Invariant: a page serves one user. When the user changes, every tab is emptied or loaded again, so
// nothing remains of what the previous user has typed or read.

import { closeConnection, isClosed, pageUrl } from './api.js';
import { h, render } from './dom.js';
import { identity, identityListeners } from './identity.js';
import { button, state } from './widgets.js';

/** Two clusters can share an origin behind a proxy. */
const otherTabs = new BroadcastChannel(`quartet login ${location.pathname}`);
/** @type {string | undefined} */
let firstUser;

/** Also drops the fragment, which can name a key, and a password in the URL. */
const reload = () => location.replace(pageUrl());

/** Stops all requests, and removes all data. @param {Child} content */
function showOnly(content) {
  closeConnection();
  document.title = 'Quartet';
  location.replace('#');
  const card = h('div.card.centered', { id: 'logout', role: 'status' }, content);
  document.querySelector('main')?.replaceChildren(h('h1.unseen', 'Logout'), card);
  return card;
}

function changeUser() {
  showOnly(h('div.state.loading', 'The user has changed…'));
  reload();
}

/** Opens the browser's prompt, even if `default` needs no password. Cancelling it changes nothing. */
export async function logIn() {
  const response = await fetch(new URL('whoami?login=true', pageUrl())).catch(() => null);
  if (!response?.ok) return;
  otherTabs.postMessage('login');
  changeUser();
}

/** Only `XMLHttpRequest` can change the stored login. @returns {Promise<boolean>} */
const forgetPassword = () => new Promise((resolve) => {
  const request = new XMLHttpRequest();
  request.open('GET', new URL('dashboard/logout', pageUrl()), true, 'logged out', '-');
  request.timeout = 8000;
  request.onloadend = () => resolve(request.status === 204);
  request.send();
});

/** @param {string} detail */
const loggedOut = (detail) =>
  [state('Logged out', detail), h('div.row.centered', button('Log in', logIn, { class: 'primary' }), button('Reload', reload))];

export async function logOut() {
  // A request of another tab could store the password again.
  otherTabs.postMessage('logout');
  const card = showOnly(h('div.state.loading', 'Logging out…'));
  render(card, await forgetPassword()
    ? loggedOut('This browser has forgotten the login for this address.')
    : [state('The logout failed', 'The browser still has the password. Try again, or close the browser.', 'bad'),
      button('Try again', logOut)]);
}

export function followUser() {
  otherTabs.addEventListener('message', ({ data }) => {
    if (data === 'login') changeUser();
    else if (!isClosed()) showOnly(loggedOut('Log out was chosen in another tab.'));
  });
  // The browser's own prompt, or a URL with a password, can change the user too.
  identityListeners.add(() => {
    firstUser ??= identity?.user;
    if (identity?.user !== firstUser) changeUser();
  });
}
