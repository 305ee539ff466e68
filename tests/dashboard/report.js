// Runs named tests in order, and ends with the line of counts that `cargo xtask ci` reads.
'use strict';

const counts = { passed: 0, failed: 0 };

async function test(name, body) {
  const started = Date.now();
  try {
    await body();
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
