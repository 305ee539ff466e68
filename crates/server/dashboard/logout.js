// Logs out by replacing the password that the browser has stored (see `logout.rs`).

import { closeConnection, pageUrl } from './api.js';
import { h, render } from './dom.js';
import { button, state } from './widgets.js';

/** Only `XMLHttpRequest` can change the stored login. @returns {Promise<boolean>} */
const forgetPassword = () => new Promise((resolve) => {
  const request = new XMLHttpRequest();
  request.open('GET', new URL('dashboard/logout', pageUrl()), true, 'logged out', '-');
  request.timeout = 8000;
  request.onloadend = () => resolve(request.status === 204);
  request.send();
});

export async function logOut() {
  closeConnection();
  document.title = 'Quartet';
  const content = h('div.card.centered', { id: 'logout', role: 'status' }, h('div.state.loading', 'Logging out…'));
  document.querySelector('main')?.replaceChildren(h('h1.unseen', 'Logout'), content);
  render(content, await forgetPassword()
    ? [state('Logged out', 'This browser has forgotten the login for this address.'),
      button('Log in', () => location.replace(pageUrl()), { class: 'primary' })]
    : [state('The logout failed', 'The browser still has the password. Try again, or close the browser.', 'bad'),
      button('Try again', logOut)]);
}
