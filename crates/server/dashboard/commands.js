// Runs Redis commands through `/redis`, and asks which of them the user may run.

import { asFailure, exchange } from './api.js';
import { toText } from './bytes.js';

/** @param {Command} command */
const encoded = (command) => command.map((word) => toText(String(word)) ?? { base64: btoa(String(word)) });

/** The strings of its reply are in base64. @param {Command} command @param {string} [db] @param {Record<string, string>} [headers] */
export const run = (command, db = '0', headers = {}) =>
  exchange(`redis/db/${db}`, 'POST', encoded(command), { 'Upstash-Encoding': 'base64', ...headers });

/**
 * The same for several commands, each with its own result or error.
 * @param {'pipeline' | 'multi-exec' | 'dry-run'} route @param {Command[]} commands @param {string} db
 * @param {Record<string, string>} [headers] @returns {Promise<{ json: CommandOutcome[], headers: Headers }>}
 */
export const runAll = (route, commands, db, headers = {}) =>
  exchange(`redis/db/${db}/${route}`, 'POST', commands.map(encoded), { 'Upstash-Encoding': 'base64', ...headers });

/**
 * Why each command would be rejected, if it would. Asking is not recorded as a denial. Behind a load
 * balancer, a node of an earlier version may lack the route; the commands then decide.
 * @param {string} db @param {Command[]} commands @returns {Promise<(string | undefined)[]>}
 */
export async function rejections(db, commands) {
  try {
    return commands.length > 0 ? (await runAll('dry-run', commands, db)).json.map(({ error }) => error) : [];
  } catch (error) {
    if (asFailure(error).status === 404) return commands.map(() => undefined);
    throw error;
  }
}

/** Whether the user may run each command. @param {string} db @param {Command[]} commands */
export const mayRun = async (db, commands) => (await rejections(db, commands)).map((error) => !error);
