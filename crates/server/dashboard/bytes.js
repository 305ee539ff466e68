// Converts keys and values, which can hold any bytes.
//
// The type `Bytes` is a string with one character for each byte, as `atob` returns. Unlike an array,
// it can be compared with `===` and be the key of a `Map`.

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();
/** A call takes only so many arguments. */
const CHUNK_BYTES = 8192;
const NOT_ASCII = /[\x80-\xff]/;
/** What may be one character of UTF-8, or else one byte that is not ASCII. */
const SEQUENCE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;
/** `toLossless` maps a byte to the unpaired surrogate at this offset. */
export const RAW_BYTE_OFFSET = 0xdc00;

/** @param {number} value */
export const hex = (value) => value.toString(16).padStart(2, '0');

/** @param {string} digits @returns {Bytes} */
export const fromHex = (digits) => String.fromCharCode(Number.parseInt(digits, 16));

/** @param {string} text @returns {Bytes} its UTF-8 */
export function fromText(text) {
  const array = encoder.encode(text);
  let data = '';
  for (let at = 0; at < array.length; at += CHUNK_BYTES) {
    data += String.fromCharCode(...array.subarray(at, at + CHUNK_BYTES));
  }
  return data;
}

/** @param {Bytes} data @returns {string | null} null unless it is UTF-8 */
export function toText(data) {
  if (!NOT_ASCII.test(data)) return data;
  try {
    return decoder.decode(new Uint8Array(data.length).map((_, at) => data.charCodeAt(at)));
  } catch {
    return null;
  }
}

/** @param {Bytes} byte */
const asSurrogate = (byte) => String.fromCharCode(RAW_BYTE_OFFSET + byte.charCodeAt(0));

/** Decodes UTF-8, and keeps each invalid byte as an unpaired surrogate. @param {Bytes} data */
export const toLossless = (data) =>
  toText(data) ?? data.replace(SEQUENCE, (sequence) => toText(sequence) ?? [...sequence].map(asSurrogate).join(''));

/** @param {ApiText} source @returns {Bytes} */
export const fromApi = ({ text, base64 }) => (base64 ? atob(base64) : fromText(text));

/** @param {Bytes} data */
export const toUrl = (data) => data.replace(/[^\w.~:*-]/g, (byte) => `%${hex(byte.charCodeAt(0)).toUpperCase()}`);

/** @param {string} encoded @returns {Bytes} */
export const fromUrl = (encoded) => fromText(encoded).replace(/%([\da-f]{2})/gi, (_, digits) => fromHex(digits));
