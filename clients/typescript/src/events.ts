/** The events of a watch. */

import { type Fields, withToJSON } from './replies';

export type WatchEvent = Change | Status;

/** A key after a change. */
export interface Change {
  readonly kind: 'change';
  /** The position to resume after; `undefined` until a listing is in sync. */
  readonly id: string | undefined;
  /** The key, without the client's `keyPrefix`. */
  readonly key: string;
  readonly keyBuffer: Buffer;
  /** `listed`, or a keyspace notification such as `set`, `del` or `expired`. */
  readonly event: string;
  /** The key's type; `none` if it is gone. */
  readonly type: string;
  readonly version: bigint;
  readonly expiresAtMs: number | undefined;
  /** The value, if it is a string of at most 64 KiB. */
  readonly value: string | undefined;
  readonly valueBuffer: Buffer | undefined;
  /** For `JSON.stringify`: the event without its buffers, and with `version` as a string. */
  toJSON?(): object;
}

/** The state of a watch. */
export interface Status {
  /**
   * - `ready`: it has started. Without an `id`, a listing follows: empty your copy.
   * - `synced`: the listing is complete.
   * - `progress`: the cluster has confirmed that nothing else changed up to `id`.
   * - `behind`: it cannot get changes because of `error`, and keeps trying.
   * - `reset`: its position was too old, so it starts again.
   */
  readonly kind: 'ready' | 'synced' | 'progress' | 'behind' | 'reset';
  readonly id?: string;
  readonly error?: Error;
}

export function parseChange(entry: Fields, prefixBytes: number, id?: string): Change {
  const keyBuffer = (entry.key as Buffer).subarray(prefixBytes);
  const valueBuffer = entry.value as Buffer | undefined;
  const change = {
    kind: 'change',
    id,
    key: keyBuffer.toString(),
    keyBuffer,
    event: String(entry.event),
    type: String(entry.type),
    version: BigInt(String(entry.version)),
    expiresAtMs: entry.expires_at_ms ? Number(entry.expires_at_ms) : undefined,
    value: valueBuffer?.toString(),
    valueBuffer,
  } as const;
  return withToJSON(change);
}
