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

/** Whether `token` certainly has all dependencies of `other`. Both must come from a node. */
export function covers(token: string, other: string): boolean {
  const [ours, theirs] = [counters(token), counters(other)];
  if (!ours || !theirs) return token === other;
  return [...theirs].every(([name, counter]) => (ours.get(name) ?? 0n) >= counter);
}

/** The time, and the number of each origin's latest write. `undefined` for a newer format. */
function counters(token: string): Map<string, bigint> | undefined {
  const data = Buffer.from(token, 'base64url');
  if (data[0] !== FORMAT) return undefined;
  const result = new Map([['time', data.readBigUInt64BE(TIME_OFFSET)]]);
  for (let at = DOTS_OFFSET; at < data.length - SIGNATURE_BYTES; at += ORIGIN_BYTES + NUMBER_BYTES) {
    const origin = data.toString('hex', at, at + ORIGIN_BYTES);
    result.set(origin, BigInt(data.readUIntBE(at + ORIGIN_BYTES, NUMBER_BYTES)));
  }
  return result;
}
