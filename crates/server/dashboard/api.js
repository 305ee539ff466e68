// Sends requests to the node that served the page, and tracks whether that node responds.

/** After this time without any response, the node counts as unreachable. */
const SILENCE_MS = 8000;
/** Long, because a request also waits for the browser's login prompt. */
const TIMEOUT_MS = 90_000;

/** Emits `change` when `state` changes. */
export const connection = Object.assign(new EventTarget(), {
  state: /** @type {ConnectionState} */ ('online'),
});
let responses = 0;

export const isClosed = () => connection.state === 'closed';

/** From now on, no poll starts and no request ends. A request would open the login prompt. */
export const closeConnection = () => report('closed');

/** Without the password that the page's own URL can have, which `fetch` would reject. */
export const pageUrl = () => location.origin + location.pathname;

/** @param {ConnectionState} state */
function report(state) {
  if (state === connection.state || isClosed()) return;
  connection.state = state;
  connection.dispatchEvent(new Event('change'));
}

/** @param {number} status @param {string} message @returns {Failure} */
export const failure = (status, message) => Object.assign(new Error(message), { status });

/** @param {unknown} error @returns {Failure} */
export const asFailure = (error) =>
  Object.assign(error instanceof Error ? error : new Error(String(error)), {
    status: Object(error).status ?? -1,
  });

/**
 * Resolves to the JSON body, or rejects with a `Failure`.
 * @param {string} path relative to the page @param {string} [method] @param {object} [body]
 * @returns {Promise<any>}
 */
export const request = async (path, method = 'GET', body) => (await exchange(path, method, body)).json;

/** Keeps the 64-bit integers of a command's reply exact.
 * @param {string} _ @param {unknown} value @param {{ source: string }} [token] */
const exact = (_, value, token) =>
  (typeof value === 'number' && !Number.isSafeInteger(value) && token ? BigInt(token.source) : value);

/**
 * The same with headers in both directions.
 * @param {string} path @param {string} method @param {object} [body] @param {Record<string, string>} [headers]
 * @returns {Promise<{ json: any, headers: Headers }>}
 */
export async function exchange(path, method, body, headers) {
  if (isClosed()) return new Promise(() => {});
  const before = responses;
  const silence = setTimeout(() => responses === before && report('offline'), SILENCE_MS);
  const response = await fetch(new URL(path, pageUrl()), {
    method,
    headers: body && { 'Content-Type': 'application/json', ...headers },
    body: body && JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => null);
  const reviver = path.startsWith('redis/') ? exact : undefined;
  const json = await response?.text().then((source) => JSON.parse(source, reviver)).catch(() => null);
  clearTimeout(silence);
  if (isClosed()) return new Promise(() => {});
  // Without JSON, a success was cut off, and a server error comes from a proxy.
  if (!response || (!json && (response.ok || response.status >= 500))) {
    report('offline');
    throw failure(0, 'the node does not respond');
  }
  responses += 1;
  report(response.status === 401 ? 'unauthorized' : 'online');
  if (response.ok) return { json, headers: response.headers };
  throw failure(response.status, json?.detail ?? `HTTP ${response.status} ${response.statusText}`);
}

/** Splits per-node results into answers and errors.
 * @template {object} T @param {(T | NodeError)[]} nodes @returns {[T[], NodeError[]]} */
export const byOutcome = (nodes) => [
  /** @type {T[]} */ (nodes.filter((node) => !('error' in node))),
  /** @type {NodeError[]} */ (nodes.filter((node) => 'error' in node)),
];
