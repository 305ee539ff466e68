/**
 * Request IDs, which make a write safe to resend.
 *
 * A shard keeps the replies to a client name's latest 64 numbers. So a name issues no number that
 * would displace one still in use, and the process adds a name when all others are at that limit.
 */

import { randomUUID } from 'node:crypto';

const RETAINED_REPLIES = 64;

class Lane {
  readonly name = randomUUID();
  readonly open: number[] = [];
  next = 1;

  get hasRoom(): boolean {
    return this.next - (this.open[0] ?? this.next) < RETAINED_REPLIES;
  }
}

const lanes: Lane[] = [];

/** Reserves an ID for all attempts of one write. */
export async function withRequestId<T>(write: (id: string) => Promise<T>): Promise<T> {
  let lane = lanes.find(({ hasRoom }) => hasRoom);
  if (!lane) lanes.push((lane = new Lane()));
  const number = lane.next++;
  lane.open.push(number);
  try {
    return await write(`${lane.name}:${number}`);
  } finally {
    lane.open.splice(lane.open.indexOf(number), 1);
  }
}
