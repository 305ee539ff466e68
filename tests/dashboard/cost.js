// Measures the CPU time that an open dashboard adds to the node that serves it. Use a release build.
//
// Arguments are passed to `quartet dev`.
'use strict';
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { openPage, see, withBrowser } = require('./browser.js');
const { Cluster } = require('./cluster.js');

const MEASURE_MS = Number(process.env.MEASURE_S ?? 60) * 1000;
const VIEWS = { cluster: '#links li', 'keys?key=k': '#key-verdict .badge', playground: '#play-replicas .value' };

/** The time that all threads of a process have run, in nanoseconds. */
const cpuNs = (pid) => fs.readdirSync(`/proc/${pid}/task`)
  .reduce((sum, task) => sum + Number.parseInt(fs.readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8')), 0);

async function measure(name, pid) {
  const before = cpuNs(pid);
  await sleep(MEASURE_MS);
  console.log(`${name}: ${((cpuNs(pid) - before) / MEASURE_MS / 1e4).toFixed(2)} % of a CPU`);
}

Cluster.with({ options: process.argv.slice(2) }, (cluster) => withBrowser(async (browser) => {
  const { pid } = cluster.nodes[0];
  await cluster.redis(1).set('k', 'v');
  // Leaders are still being balanced.
  await sleep(MEASURE_MS / 4);
  await measure('no dashboard', pid);
  for (const [view, selector] of Object.entries(VIEWS)) {
    const page = await openPage(browser, `${cluster.url(1)}#/${view}`);
    await see(page, selector);
    await measure(view, pid);
    await page.context().close();
  }
  await measure('no dashboard', pid);
}));
