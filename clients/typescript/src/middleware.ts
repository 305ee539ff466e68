/**
 * Middleware that gives each browser a session, and carries its token in a cookie.
 *
 * The cookie is written with the response's headers, so it does not cover later commands.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Quartet } from './client';
import { Session } from './session';

type Middleware = (
  request: IncomingMessage & { secure?: boolean },
  response: ServerResponse,
  next: () => void,
) => void;

/** Runs each Express request in the session of its cookie. An invalid cookie starts a new session. */
export function sessions(db: Pick<Quartet, 'session'>, { cookie = 'quartet' } = {}): Middleware {
  return (request, response, next) => {
    const pairs = request.headers.cookie?.split(';').map((pair) => pair.trim());
    const received = pairs?.find((pair) => pair.startsWith(`${cookie}=`))?.slice(cookie.length + 1);
    const session = new Session(received, { dropInvalid: true });
    beforeHeaders(response, () => {
      if (session.token === received) return;
      const attributes = `Path=/; HttpOnly; SameSite=Lax${request.secure ? '; Secure' : ''}`;
      response.appendHeader('Set-Cookie', `${cookie}=${session.token ?? '; Max-Age=0'}; ${attributes}`);
    });
    db.session(session, () => next());
  };
}

/** Node has no event for this, but always calls `writeHead`. */
function beforeHeaders(response: ServerResponse, listener: () => void): void {
  const writeHead = response.writeHead.bind(response);
  response.writeHead = (status: number, ...rest: unknown[]) => {
    // Headers among the arguments are set first, because they would replace the listener's.
    const headers = headerPairs(rest.find((argument) => typeof argument === 'object') ?? {});
    for (const [name] of headers) response.removeHeader(name);
    for (const [name, value] of headers) response.appendHeader(name, value);
    listener();
    return writeHead(status, typeof rest[0] === 'string' ? rest[0] : undefined);
  };
}

function headerPairs(headers: object): [name: string, value: string][] {
  if (!Array.isArray(headers)) return Object.entries(headers);
  const flat = (Array.isArray(headers[0]) ? headers.flat() : headers) as string[];
  return flat.flatMap((name, at) => (at % 2 === 0 ? [[name, flat[at + 1] ?? '']] : []));
}
