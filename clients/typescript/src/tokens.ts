/** Compares session tokens, so that a session stays small. Only nodes can verify or merge them. */

const FORMAT = 1;
const TIME_OFFSET = 9;
const DOTS_OFFSET = 18;
const ORIGIN_BYTES = 7;
const NUMBER_BYTES = 6;
const SIGNATURE_BYTES = 16;

export function isWellFormed(joined: string): boolean {
  return /^[\w-]{1,256}(\.[\w-]{1,256}){0,255}$/.test(joined);
}

/** The time, and the number of each origin's latest write. `undefined` for a newer format. */
export type Counters = ReadonlyMap<string, bigint> | undefined;

/** Whether the first token certainly has all dependencies of the second. */
export function covers(ours: Counters, theirs: Counters): boolean {
  if (!ours || !theirs) return false;
  for (const [name, counter] of theirs) if ((ours.get(name) ?? 0n) < counter) return false;
  return true;
}

/** The tentative writes that any of these tokens depends on. */
export function tentativeWrites(joined: string): string[] {
  const counters = joined.split('.').flatMap((token) => [...(countersOf(token) ?? [])]);
  return counters.filter(([name]) => name !== 'time').map((dot) => dot.join(':'));
}

/** Whether any of these tokens depends on one of the writes. */
export function dependsOnAny(joined: string, writes: readonly string[]): boolean {
  return writes.length > 0 && tentativeWrites(joined).some((write) => writes.includes(write));
}

/** Decodes a token that a node has issued. */
export function countersOf(token: string): Counters {
  const data = Buffer.from(token, 'base64url');
  if (data[0] !== FORMAT) return undefined;
  const result = new Map([['time', data.readBigUInt64BE(TIME_OFFSET)]]);
  for (let at = DOTS_OFFSET; at < data.length - SIGNATURE_BYTES; at += ORIGIN_BYTES + NUMBER_BYTES) {
    const origin = data.toString('hex', at, at + ORIGIN_BYTES);
    result.set(origin, BigInt(data.readUIntBE(at + ORIGIN_BYTES, NUMBER_BYTES)));
  }
  return result;
}
