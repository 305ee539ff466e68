/** A held lock. Renewal and expiry have separate timers, so a stalled renewal cannot delay `signal`. */

import type { Claim } from './claim';
import { MAX_DELAY_MS } from './context';
import { LockLostError } from './errors';

/** Timers stand still while the machine is suspended, so the expiry is checked this often. */
const CHECK_INTERVAL_MS = 250;

/** A lock that is renewed in the background until it is released or lost. */
export interface Lock {
  /** The fencing token, which is greater than those of all earlier holders. */
  readonly token: bigint;
  /** Aborts when the key was changed, or could not be renewed and is about to expire. */
  readonly signal: AbortSignal;
  /** Whether the lock is still valid. This reads the clock, so it is correct after a pause. */
  readonly held: boolean;
}

export class HeldLock implements Lock {
  readonly #lost = new AbortController();
  readonly signal: AbortSignal = this.#lost.signal;
  #hasEnded = false;
  #renewal: NodeJS.Timeout | undefined;
  #expiry: NodeJS.Timeout | undefined;

  constructor(
    private readonly claim: Claim,
    readonly token: bigint,
  ) {
    this.#schedule(claim.ttlMs / 4);
    this.#expire();
  }

  get held(): boolean {
    return !this.#hasEnded && this.claim.remainingMs > 0;
  }

  async release(): Promise<void> {
    if (!this.held) this.#lose();
    this.#end();
    // A key that cannot be deleted expires.
    const wasOurs = await this.claim.release().catch(() => true);
    if (!wasOurs && this.claim.remainingMs > 0) this.#lose();
  }

  #schedule(delayMs: number): void {
    this.#renewal = setTimeout(() => void this.#renew(), delayMs);
  }

  #expire(): void {
    const check = (): void => (this.held ? this.#expire() : this.#lose());
    this.#expiry = setTimeout(check, Math.min(this.claim.remainingMs, CHECK_INTERVAL_MS));
  }

  async #renew(): Promise<void> {
    const outcome = this.held && (await this.claim.renew().catch(() => 'failed' as const));
    if (this.#hasEnded) return;
    if (outcome === false) this.#lose();
    else this.#schedule(outcome === 'failed' ? MAX_DELAY_MS : this.claim.ttlMs / 4);
  }

  #lose(): void {
    this.#end();
    const message = `the lock '${String(this.claim.name)}' was lost; another holder may have run`;
    this.#lost.abort(new LockLostError(message));
  }

  #end(): void {
    this.#hasEnded = true;
    clearTimeout(this.#renewal);
    clearTimeout(this.#expiry);
  }
}
