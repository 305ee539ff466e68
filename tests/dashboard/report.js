// Runs named tests in order, and ends with the line of counts that `cargo xtask ci` reads.
'use strict';

/** Some calls to the browser have no timeout of their own. */
const HANG_MS = 600_000;

const counts = { passed: 0, failed: 0 };

async function test(name, body) {
  const started = Date.now();
  const hang = new Promise((_, reject) => { setTimeout(reject, HANG_MS, new Error('the test hangs')).unref(); });
  try {
    await Promise.race([body(), hang]);
    counts.passed += 1;
    console.log(`ok ${name} (${((Date.now() - started) / 1000).toFixed(1)} s)`);
  } catch (error) {
    counts.failed += 1;
    // Later tests on the same page depend on this one.
    throw new Error(`not ok ${name}`, { cause: error });
  }
}

/** Runs each suite, even if an earlier one failed. */
async function main(...suites) {
  for (const suite of suites) {
    await suite().catch((error) => {
      console.error(error);
      process.exitCode = 1;
    });
  }
  console.log(`${counts.passed} passed, ${counts.failed} failed, 0 skipped`);
}

module.exports = { main, test };
