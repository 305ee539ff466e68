// The entry point. It opens the view that the URL's fragment names, and stops the previous one.
// The default view depends on the user's permissions, so the first view waits for them.

import { isClosed } from './api.js';
import { cluster } from './cluster.js';
import { commandConsole } from './console.js';
import { byId } from './dom.js';
import { showHeader, startHeader } from './header.js';
import { identity, identityListeners, identityPoll, mayRead, mayViewCluster } from './identity.js';
import { keys } from './keys/view.js';
import { playground } from './playground.js';
import { listeners, statusPoll } from './status.js';

const VIEWS = [cluster, keys, commandConsole, playground];
/** @type {View | undefined} */
let current;
let permissions = '';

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
  // The playground reports the denial.
  if (!mayRead('status') && view !== playground) statusPoll.stop();
  else statusPoll.start();
  view.open(query);
}

startHeader();
identityListeners.add(() => {
  const before = permissions;
  permissions = JSON.stringify([identity?.user, identity?.reports, identity?.databases]);
  if (permissions !== before) route();
});
addEventListener('hashchange', () => permissions && route());
identityPoll.start();
