/** Positions in a change stream, which have the form of stream IDs. */

/** The position after all changes up to a commit timestamp. */
export function positionAfter(timestamp: bigint): string {
  return `${timestamp >> 16n}-${((timestamp & 0xffffn) << 32n) | 0xffff_ffffn}`;
}

export function later(a: string, b: string): string {
  return rank(a) >= rank(b) ? a : b;
}

function rank(position: string): bigint {
  const [milliseconds = 0n, number = 0n] = position.split('-').map(BigInt);
  return (milliseconds << 64n) | number;
}
