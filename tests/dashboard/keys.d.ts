// The types that the modules of the Keys view share.

/** One character for each byte. */
type Bytes = string;
type Command = (Bytes | number)[];
type Reader = import('../../crates/server/dashboard/keys/redis.js').Reader;

/** The address of the view. */
interface KeyQuery {
  db: string;
  match: Bytes;
  type: string;
  /** `tree`, `list`, or empty for the default. */
  view: string;
  key?: Bytes;
}

/** A key that a search has found, or a prefix with its number of `keys`. */
interface Entry {
  name: Bytes;
  keys?: number;
  type?: string;
  size?: number;
  /** On the browser's clock. */
  expiresAt?: number | null;
}

interface ListActions {
  refresh(): void;
  /** Absent if the user may delete no key. */
  remove?(prefix: Bytes): void;
}

interface SearchStep<T> {
  found: [id: Bytes, result: T][];
  /** '0' at the end. */
  cursor: string;
  examined: number;
}

interface SearchSource<T> {
  /** One request, which aims for `missing` further results. */
  step(cursor: string, missing: number): Promise<SearchStep<T>>;
  bytesOf(result: T): number;
  /** Combines two results with one ID. By default, the later one wins. */
  merge?(known: T, more: T): T;
}

/** Whether the user may run all these commands on the selected key. */
type Rights = (...names: string[]) => boolean;

/** What is read of a key of any type. A fact is missing if the user may not read it. */
interface Head {
  type: string;
  version: string;
  /** Whether it was read at `linearizable`. */
  isConfirmed: boolean;
  isTentative: boolean;
  expiry?: Expiry;
  size?: number;
}

interface Expiry {
  /** On the browser's clock; null without an expiry. */
  at: number | null;
  /** The reply to PEXPIRETIME. */
  stored: string;
}

/** The key of an edit. */
interface Target {
  db: string;
  key: Bytes;
  refresh(): void;
}

/** The selected key. */
interface Subject extends Target {
  may: Rights;
  head: Head | null;
}

type RowUpdate = (subject: Subject, entry: Entry | null) => void;

interface ValueView {
  element: Element;
  /** Resolves to the function that shows what it has read. An outdated one is not called. */
  load(reader: Reader, head: Head): Promise<() => void>;
  close?(): void;
}

/** A value, or the page at `offset` of a value of `size` bytes. */
interface Viewed {
  data: Bytes;
  offset?: number;
  size?: number;
  isDocument?: boolean;
}

/** Without `obstacle` and `doubt`, another reply is a new value, which the user can choose to replace. */
interface Guard {
  read: Command;
  expected: Bytes | null;
  /** Why another reply makes the edit impossible. */
  obstacle?: string;
  /** What another reply means, if the user can insist on the edit. */
  doubt?: string;
  /** Turns another reply into the value that is there now, or null for none. */
  currentOf?(reply: Bytes): Bytes | null;
}

/** Without guards, it has one write, and `check` throws if its reply means that nothing happened. */
interface Edit {
  guards?: Guard[];
  writes: Command[];
  check?(reply: any): void;
  onApplied?(): void;
}

interface Input {
  element: Element;
  read(): Bytes[];
}

interface Notation {
  /** Null if it cannot show the data. */
  write(data: Bytes, isLine: boolean): string | null;
  read(typed: string): Bytes;
}

/** An element: its field, index, member or entry ID, and the value that an edit replaces. */
interface Row {
  id: Bytes;
  value: Bytes;
  expiresAt?: number | null;
  /** The size of a value that is too long to be loaded. */
  unloadedBytes?: number;
  /** That of the key, where the value alone does not identify the element. */
  version?: string;
  neighbors?: Row[];
  fields?: [name: Bytes, value: Bytes][];
}

/** The first content of a new key. */
interface Creation {
  needs: string[];
  inputs(): Input[];
  command(key: Bytes, words: Bytes[]): Command;
}

interface Addition {
  needs: string[];
  inputs(): Input[];
  edit(key: Bytes, words: Bytes[]): Edit;
}

/** Resolves to the current value of each row, or null if it is gone. */
type Recheck = (reader: Reader, key: Bytes, ids: Bytes[]) => Promise<(Bytes | null)[]>;

interface Scan {
  command: string;
  needs: string[];
  rowsOf(flat: Bytes[]): Row[];
  recheck: Recheck;
}

interface Collection {
  noun: string;
  plural?: string;
  lengthCommand: string;
  /** The commands that its view needs. */
  reads: string[];
  /** `position` is empty for the first page, and `isReversed` stands for the second of `orders`. */
  page(
    reader: Reader,
    key: Bytes,
    page: { position: string; size: number; isReversed: boolean },
    length: number,
  ): Promise<{ rows: Row[]; next: string | null }>;
  /** A collection has either a search, or a field for the position at which to start. */
  search?: Scan;
  /** The first of `orders`, for the results of a search. By default, they are sorted by name. */
  compare?(a: Row, b: Row): number;
  start?: { label: string; pattern: string };
  orders?: [string, string];
  isUnordered?: boolean;
  /** Adds what needs another read. */
  annotate?(reader: Reader, subject: Subject, rows: Row[]): Promise<Row[]>;
  columns: string[];
  cells(row: Row): Child[];
  /** What the viewer shows of a row; by default its value. */
  contentOf?(row: Row): Bytes;
  /** Opens a row in a dialog of its own instead. */
  show?(row: Row): void;
  create: Creation;
  add: Addition;
  change?: { needs: string[]; input(value: Bytes): Input; edit(key: Bytes, row: Row, value: Bytes): Edit };
  remove: { needs: string[]; edit(key: Bytes, row: Row): Edit };
}

interface DataType {
  reads: string[];
  view(subject: Subject): ValueView;
  create: Creation;
  collection?: Collection;
}

/** A superseded write, and where to look for its record. */
interface LostWrite {
  db: string;
  key: Bytes;
  operation: string;
  takenMs: number;
  /** Of the page of the conflict file that has it. */
  cursor?: string;
  /** The nodes of its key. */
  replicas?: number[];
}

interface LostRow extends LostWrite {
  id: string;
  reason: string;
  winner: { what: string } | null;
  /** Its first commands. */
  lines: Element[];
  isCut: boolean;
  mayRepeat: boolean;
}
