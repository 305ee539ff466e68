// The entry point. It opens the view that the URL's fragment names, and stops the previous one.
// The default view depends on the user's permissions, so the first view waits for them.

import { isClosed } from './api.js';
import { cluster } from './cluster.js';
import { commandConsole } from './console/view.js';
import { byId } from './dom.js';
import { showHeader, startHeader } from './header.js';
import { identityListeners, identityPoll, mayRead, mayViewCluster, permissions } from './identity.js';
import { keys } from './keys/view.js';
import { followUser } from './login.js';
import { lostWrites } from './lost-writes/view.js';
import { playground } from './playground.js';
import { listeners, statusPoll } from './status.js';

const VIEWS = [cluster, keys, lostWrites, commandConsole, playground];
/** @type {View | undefined} */
let current;
let routedWith = '';

function route() {
  if (isClosed()) return;
  const [path, query = ''] = location.hash.split(/\?(.*)/);
  const view = VIEWS.find(({ id }) => path === `#/${id}`) ?? (mayViewCluster() ? cluster : keys);
  if (view !== current) {
    current?.polls.forEach((poll) => poll.stop());
    if (current?.status) listeners.delete(current.status);
    current = view;
    scrollTo(0, 0);
    for (const { id } of VIEWS) {
      byId(id).hidden = id !== view.id;
      document.querySelector(`nav [href="#/${id}"]`)?.setAttribute('aria-current', String(id === view.id));
    }
    showHeader();
    if (view.status) listeners.add(view.status);
  }
  if (mayRead('status')) statusPoll.start();
  else statusPoll.stop();
  view.open(query);
}

// A held key would press whatever gets the focus next, such as the button that opens a dialog again.
addEventListener('keydown', (event) => event.key === 'Enter' && event.repeat && event.preventDefault());

followUser();
startHeader();
identityListeners.add(() => {
  if (permissions() === routedWith) return;
  routedWith = permissions();
  route();
});
addEventListener('hashchange', () => routedWith && route());
identityPoll.start();
