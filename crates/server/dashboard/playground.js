// The Playground view. It opens only if the node allows fault injection, and the user may use it.

import { showClients } from './clients.js';
import { byId, h } from './dom.js';
import { mayUse } from './identity.js';
import { replicasPoll, showNetwork } from './network.js';
import { showTour } from './tour.js';
import { Panel, state } from './widgets.js';

const closed = new Panel('closed');
let isPolling = false;

/** @param {boolean} isOpen */
function setOpen(isOpen) {
  byId('open').hidden = !isOpen;
  closed.element.hidden = isOpen;
  if (isOpen && !isPolling) replicasPoll.start();
  if (!isOpen) replicasPoll.stop();
  isPolling = isOpen;
}

showTour();

/** @type {View} */
export const playground = {
  id: 'playground',
  polls: [replicasPoll],
  open() {
    isPolling = false;
    if (mayUse('playground')) return;
    setOpen(false);
    closed.show(state('This user may not use the playground', [
      'It needs ', h('code', '+quartet|status +quartet|fault +quartet|replica'), ', and reads and writes the keys ',
      h('code', 'playground:*'), '.',
    ]));
  },
  status: {
    show({ faults }) {
      if (!mayUse('playground')) return;
      setOpen(faults.allowed);
      closed.show(state('The playground is off', [
        'It cuts links between nodes, so it needs a test cluster with ', h('code', '--allow-faults'),
        ', such as that of ', h('code', 'quartet dev'), '.',
      ]));
      showNetwork();
      showClients();
    },
    fail(failure) {
      closed.fail(failure);
      if (failure.status !== 0) setOpen(false);
    },
  },
};
