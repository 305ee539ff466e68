/** Consistency levels, sessions, watches and locks of Quartet for ioredis. */

export { Quartet, type QuartetOptions } from './client';
export {
  BehindError,
  ConnectionError,
  LevelError,
  LockLostError,
  LockTimeoutError,
  NoQuorumError,
  QuartetError,
  SessionError,
  TooLargeError,
  TooOldError,
  UnknownOutcomeError,
} from './errors';
export { sessions } from './middleware';
export { type ResetCause, Session } from './session';
export type { LockOptions } from './claim';
export type { Change, Status, WatchEvent } from './events';
export type { Lock } from './lock';
export type { Achieved } from './replies';
export type { Ladder, Level, LevelOptions } from './terms';
export type { WatchOptions } from './watch';
