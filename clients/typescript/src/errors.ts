/** Classes for Quartet's error codes. Other error replies remain ioredis's `ReplyError`. */

/** The base class of this package's errors. */
export class QuartetError extends Error {
  override name = this.constructor.name;
}
/** The write may have been applied, or may be applied later. */
export class UnknownOutcomeError extends QuartetError {}
/** No quorum was reachable by the deadline. */
export class NoQuorumError extends QuartetError {}
/** No reachable replica satisfied the session or the staleness bound. */
export class BehindError extends QuartetError {}
/** The level is unknown, or the command does not support it. */
export class LevelError extends QuartetError {}
/** The session token is malformed, modified or from another cluster. */
export class SessionError extends QuartetError {}
/** The history lacks changes after the position of a watch. */
export class TooOldError extends QuartetError {}
/** A value, command or transaction exceeds its limit. Nothing was sent. */
export class TooLargeError extends QuartetError {}
/** No node replied. */
export class ConnectionError extends QuartetError {}
/** The lock did not become free in time. */
export class LockTimeoutError extends QuartetError {}
/** The lock was lost before its work ended. */
export class LockLostError extends QuartetError {}

const BY_MESSAGE = [
  [/^(UNKNOWN|ERR expired:) /, UnknownOutcomeError],
  [/^(NOQUORUM|CLUSTERDOWN) /, NoQuorumError],
  [/^BEHIND /, BehindError],
  [/^LEVEL /, LevelError],
  [/^TOOOLD /, TooOldError],
  [/^ERR this (is no )?session token/, SessionError],
] as const;
const TEMPORARY = [ConnectionError, NoQuorumError, BehindError, UnknownOutcomeError];

/** Converts an error of ioredis to the class of its code. */
export function typed(error: Error): Error {
  if (error instanceof QuartetError) return error;
  if (error.name !== 'ReplyError') return new ConnectionError(error.message, { cause: error });
  const kind = BY_MESSAGE.find(([pattern]) => pattern.test(error.message))?.[1];
  return kind ? new kind(error.message) : error;
}

/** Whether a later attempt, or one at another node, may succeed. */
export function isTemporary(error: unknown): error is Error {
  return (
    TEMPORARY.some((kind) => error instanceof kind) ||
    matches(error, /^(TRYAGAIN|LOADING|ERR max number of clients) /)
  );
}

/** If a session failed for writes that only an unreachable node has: its token without them. */
export function tokenWithoutStrandedWrites(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  return /that only an unreachable node has; .* session token ([\w-]+)$/.exec(error.message)?.[1];
}

/** Whether the node applied nothing because this write cannot have a request ID, or this one. */
export function rejectsRequestId(reply: unknown): boolean {
  // A script's error comes with metadata.
  const error: unknown = Array.isArray(reply) ? reply[0] : reply;
  return (
    matches(error, /^ERR (ID requires|a (causal or eventual )?write with a request ID)/) ||
    matches(error, /^TRYAGAIN a write with a request ID/) ||
    matches(error, /^ERR this script uses a key of another shard/)
  );
}

export function matches(error: unknown, pattern: RegExp): boolean {
  return error instanceof Error && pattern.test(error.message);
}

export function unknownOutcome(cause: unknown): UnknownOutcomeError {
  if (cause instanceof UnknownOutcomeError) return cause;
  const message = `the write may have been applied; read before you repeat it: ${String(cause)}`;
  return new UnknownOutcomeError(message, { cause });
}
