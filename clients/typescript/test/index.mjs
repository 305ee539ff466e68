// The tests of CI. They share a cluster, so they run one after another in one process.
import './commands.mjs';
import './sessions.mjs';
import './watch.mjs';
import './lock.mjs';
import './traps.mjs';
