/**
 * Measures time including that in which the machine is suspended. `performance.now()` leaves that
 * out on Linux, but a lock expires meanwhile.
 */

import { uptime } from 'node:os';

export class Stopwatch {
  readonly #startMs = performance.now();
  readonly #startUptimeS = uptime();

  get elapsedMs(): number {
    const uptimeS = uptime();
    // The system's uptime includes a suspend, but has steps of 10 ms, or on some systems of a second.
    const stepMs = Number.isInteger(uptimeS) && Number.isInteger(this.#startUptimeS) ? 1000 : 10;
    return Math.max(performance.now() - this.#startMs, (uptimeS - this.#startUptimeS) * 1000 - stepMs);
  }
}
