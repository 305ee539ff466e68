// The types that the dashboard's JSDoc comments refer to. They are here because a node serves every
// file in the dashboard's own directory.

// Responses of the HTTP API. Only the fields that the dashboard reads are listed.

interface ApiText {
  text: string;
  base64?: string;
  truncated?: boolean;
  bytes?: number;
}

interface NodeError {
  node: number;
  error: string;
}

interface Identity {
  user: string;
  login: 'password' | 'certificate' | 'none';
  cluster: string;
  cluster_name: string | null;
  node: number;
  reports: string[];
  databases: number[];
  has_writable_keys?: boolean;
}

interface Resources {
  node: number;
  version: string;
  data_bytes: number;
  memory_limit_bytes: number | null;
  disk: string | null;
  disk_free_bytes: number | null;
  certificates: { option: string; expires_at: number; expires_in_s: number }[] | null;
  process: {
    uptime_s: number;
    resident_bytes: number | null;
    clients: number;
    connections?: { limit: number } | null;
    backup_age_s: number | null;
  } | null;
  memory: { databases: number[]; scripts: number; unresolved_writes: number; histories: number; request_ids: number; other: number } | null;
  largest_shards: { shard: number; data_bytes: number }[];
}

interface Status {
  cluster: string;
  node: number;
  version: string;
  nodes: Member[];
  shards: Shard[];
  keys: number;
  undecided: number;
  moves_paused: boolean;
  faults: {
    allowed: boolean;
    cuts: { from: number; to: number }[];
    delays: { nodes: number[]; ms: number }[];
  };
}

interface Member {
  id: number;
  resp: string;
  http: string;
  peer: string;
  newest_protocol: number | null;
  state: string;
  heard_ms_ago: number | null;
  hears: [node: number, msAgo: number][];
  via: number | null;
  slow: boolean;
  leads: number;
  replicas: number;
  leaving: string;
  zone: string | null;
  region: string | null;
  may_vote: boolean;
  round_trip: { min_us: number } | null;
  clock_ahead_ms: number | null;
  slowness?: { cause: string };
  fsync_us?: number | null;
}

interface Shard {
  shard: number;
  first_slot: number;
  last_slot: number;
  replicas: number[];
  /** The learners. */
  followers: number[];
  next: number[] | null;
  leader: number | null;
  rebuilding: boolean;
  local: { term: number; lag: number; keys: number; data_bytes: number } | null;
}

interface Finding {
  kind: string;
  severity: string;
  nodes: number[];
  message: string;
  action: string;
}

interface Plan {
  now: string[];
  next: string[];
  blocked: string[];
  paused: boolean;
}

interface Activity {
  bounds_s: number[];
  nodes: (Counters | NodeError)[];
}

interface Counters {
  node: number;
  time_ms: number;
  levels: Record<string, { requests: number; failures: number; buckets: number[] }>;
  errors: Record<string, number>;
  history?: Counters[];
}

interface SlowLog {
  node: number;
  entries: SlowEntry[];
  entry_count?: number;
  waits?: SlowEntry[];
  wait_count?: number;
}

interface SlowEntry {
  time_s: number;
  duration_us: number;
  command: string[];
  client: string;
  cause?: string;
}

interface ListedKey {
  key: ApiText;
  type?: string;
  memory_bytes?: number;
  ttl_ms?: number;
}

interface KeyPage {
  keys: ListedKey[];
  prefixes?: { prefix: ApiText; keys: number }[];
  examined?: number;
  cursor: string | null;
  level?: string;
  restricted?: boolean;
}

interface KeyReplicas {
  slot: number;
  shard: number;
  leader: number | null;
  replicas: (Replica | NodeError)[];
}

interface Replica {
  node: number;
  applied: number;
  applied_at_ms: number;
  committed: Value | null;
  visible: Value | null;
  unresolved: { write: string; operation: string; taken_ms: number }[];
  unresolved_count: number;
  conflicts: Conflict[];
  conflict_count?: number;
}

interface Value {
  type: string;
  version: string;
  expires_at_ms: number | null;
  length: number;
  items: ApiText[][];
}

interface Conflict {
  write: string;
  operation: string;
  taken_ms: number;
  decided_ms: number;
  superseded_by: { what: string; operation: string | null };
}

interface ConflictRecord {
  id: string;
  db: number;
  key: ApiText;
  operation: string;
  reason: string;
  superseded_by: { what: string } | null;
  taken_ms: number;
  commands: ApiText[][];
}

interface CommandOutcome {
  result?: unknown;
  error?: string;
}

interface ConflictPage {
  records: ConflictRecord[];
  hidden: number;
  errors: string[];
  has_dropped: boolean;
  cursor: string | null;
}

interface Outcome {
  node: number;
  reply?: unknown;
  error: string | null;
  tentative?: boolean;
  session?: string | null;
  duration_us: number;
}

// Types that the dashboard's modules share.

type Child = Node | string | number | false | null | undefined | Child[];
type Attributes = Record<string, string | number | false | null | undefined | ((event: any) => unknown)>;
type ConnectionState = 'online' | 'offline' | 'unauthorized' | 'closed';
type Tone = 'good' | 'warn' | 'bad' | 'info' | 'plain';

/** `status` is that of HTTP, 0 without a response, or -1 for an error in the page itself. */
type Failure = Error & { status: number };

interface StatusListener {
  show(status: Status): void;
  fail(failure: Failure): void;
}

interface View {
  id: string;
  /** Stopped when another view opens. */
  polls: { stop(): void }[];
  /** Called when the URL's fragment or the user's permissions change, with the part after `?`. */
  open(query: string): void;
  status?: StatusListener;
}

/** It has a `status` from the page itself, the `outcomes` of a transaction, or a `result`. */
interface ConsoleReply {
  status?: string;
  outcomes?: CommandOutcome[];
  result?: unknown;
  level?: string | null;
  isTentative?: boolean;
  hasNotWaited?: boolean;
}

interface DiagramControls {
  link(a: number, b: number, isCut: boolean): void;
  node(id: number, isIsolated: boolean): void;
  caption(id: number): { label: string; tone: Tone } | null;
}

/** One value per consistency level. A latency is null without requests. */
type Measures = Record<Chart['measure'], (number | null)[]> & {
  errors: [code: string, added: number][];
  /** The nodes that it covers. */
  nodes: number[];
};

interface Sample {
  at: number;
  /** Null for a gap. */
  values: Measures | null;
}

interface Chart {
  title: string;
  measure: 'requests' | 'failures' | 'p50' | 'p99';
  format(value: number): string;
  /** The lowest top of the axis. */
  floor: number;
}

interface Exchange {
  client: string;
  level: string;
  command: string[];
  outcome: Outcome;
}

interface Sides {
  near: number;
  far: number;
}

/** What a lesson of the tour can do. */
interface Stage extends Sides {
  /** Sends `line` with the tour's key, and fails unless the reply or error code is `expected`. */
  ask(
    client: import('../../crates/server/dashboard/clients.js').Client,
    node: number,
    level: string,
    line: string,
    expected: string,
  ): Promise<void>;
  inject(fault: 'isolate' | 'heal', ...nodes: number[]): Promise<void>;
  converge(): Promise<void>;
}

interface Lesson {
  level?: string;
  title: string;
  text(sides: Sides): string;
  run(stage: Stage): Promise<void>;
}
