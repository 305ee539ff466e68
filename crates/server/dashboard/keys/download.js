// Saves a value as a file.

import { h, render } from '../dom.js';
import { bytes } from '../format.js';
import { Dialog } from './dialog.js';
import { DOWNLOAD_CHUNK_BYTES } from './limits.js';
import { Reader } from './redis.js';

/** The browser needs the data until it has begun to save it. */
const KEEP_MS = 60_000;
const MAX_NAME_CHARACTERS = 100;

/** @param {Bytes} data */
export function blobOf(data) {
  const array = new Uint8Array(data.length);
  for (let at = 0; at < data.length; at++) array[at] = data.charCodeAt(at);
  return new Blob([array]);
}

/** @param {Bytes} name @param {Blob[]} parts */
export function save(name, parts) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  // The name is data, so it must not choose the type of the file.
  link.download = `${name.slice(-MAX_NAME_CHARACTERS).replace(/[^\w-]+/g, '_')}.bin`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), KEEP_MS);
}

/** Reads a string in parts, which must all be of one version. @param {Target} target */
export function downloadString({ db, key }) {
  const progress = h('p', { role: 'status' }, 'Reading…');
  const dialog = new Dialog('Download', progress);
  dialog.prepare(async () => {
    const reader = new Reader(db);
    const [size] = await reader.read(['STRLEN', key]);
    const { version } = reader;
    const parts = [];
    for (let offset = 0; offset < size && dialog.isOpen; offset += DOWNLOAD_CHUNK_BYTES) {
      render(progress, h('progress', { max: size, value: offset, 'aria-label': 'Download' }), `${bytes(offset)} of ${bytes(size)} read`);
      const [data] = await reader.read(['GETRANGE', key, offset, offset + DOWNLOAD_CHUNK_BYTES - 1]);
      // A tentative write does not change the version.
      if (reader.version !== version || reader.isTentative || data.length !== Math.min(DOWNLOAD_CHUNK_BYTES, size - offset)) {
        throw new Error('the value is changing, so nothing was saved. Try again.');
      }
      parts.push(blobOf(data));
    }
    if (size === 0) throw new Error('the value is now empty or deleted, so nothing was saved.');
    if (!dialog.isOpen) return;
    save(key, parts);
    dialog.close();
  });
}
