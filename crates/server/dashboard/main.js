// The entry point. It opens the view that the URL's fragment names, and stops the previous one.

import { cluster } from './cluster.js';
import { byId } from './dom.js';
import { startHeader } from './header.js';
import { keys } from './keys.js';
import { playground } from './playground.js';
import { listeners, statusPoll } from './status.js';

const VIEWS = [cluster, keys, playground];
/** @type {View | undefined} */
let current;

function route() {
  const [path, query = ''] = location.hash.split(/\?(.*)/);
  const view = VIEWS.find(({ id }) => path === `#/${id}`) ?? cluster;
  if (view !== current) {
    current?.polls.forEach((poll) => poll.stop());
    if (current?.status) listeners.delete(current.status);
    current = view;
    scrollTo(0, 0);
    for (const { id } of VIEWS) {
      byId(id).hidden = id !== view.id;
      document.querySelector(`nav [href="#/${id}"]`)?.setAttribute('aria-current', String(id === view.id));
    }
    document.title = `${byId(view.id).querySelector('h1')?.textContent} · Quartet`;
    if (view.status) listeners.add(view.status);
    statusPoll.start();
  }
  view.open(query);
}

startHeader();
addEventListener('hashchange', route);
route();
