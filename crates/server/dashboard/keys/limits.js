// The limits of the Keys view. They keep each request and the page small, whatever the data.

const KIB = 1024;

/** The keys or elements that a page, or one step of a search, aims for. */
export const PAGE_ROWS = 100;
/** The results that one search or one branch of the tree holds. */
export const MAX_ROWS = 1000;
/** The bytes of those results. */
export const MAX_RESULT_BYTES = 8192 * KIB;
/** A search pauses after this many requests, to limit its cost. */
export const MAX_SEARCH_REQUESTS = 200;
/** A search that ended within this many requests is repeated, so that it follows changes. */
export const MAX_REPEATED_REQUESTS = 2;
/** The elements that one request of a search examines. */
export const MAX_SCAN_COUNT = 10_000;
/** Opening another branch closes the one that was opened first. */
export const MAX_OPEN_BRANCHES = 32;
/** A page has fewer rows if that many elements of average size would exceed this. */
export const PAGE_BYTES = 1024 * KIB;
/** Of a longer value of a field, a table loads only the size. */
export const MAX_LOADED_FIELD_BYTES = 8192 * KIB;
/** What a table or the tree shows of a name or value. */
export const MAX_CELL_BYTES = 200;
/** The fields that a table shows of one stream entry. */
export const MAX_CELL_FIELDS = 8;
/** One page of a string. */
export const STRING_PAGE_BYTES = 128 * KIB;
/** One page of indented JSON. */
export const JSON_PAGE_LINES = 1000;
/** Deeper levels of JSON are not indented further. */
export const MAX_JSON_INDENT = 32;
/** The largest value that can be edited, and the largest document that loads without a request. */
export const MAX_EDITED_BYTES = 1024 * KIB;
/** One request of a download. */
export const DOWNLOAD_CHUNK_BYTES = 4096 * KIB;
/** The count of a bulk deletion ends after the page that reaches this many keys, or bytes of their names. */
export const MAX_DELETED_KEYS = 100_000;
export const MAX_DELETED_NAME_BYTES = 32_768 * KIB;
/** The keys that one request of it deletes. */
export const DELETION_BATCH_KEYS = 200;
/** What a tooltip shows of a key's name. */
export const MAX_TOOLTIP_BYTES = 1000;
/** The fields of a new stream entry. */
export const MAX_NEW_FIELDS = 32;
/** The groups of a stream, and the consumers of a group, that are listed. */
export const MAX_GROUP_ROWS = 200;
/** The arguments of a lost write that can be repeated. Lua passes only so many to one call. */
export const MAX_REPEATED_WORDS = 5000;
