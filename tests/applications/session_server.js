// The web application of sessions.py: express-session with connect-redis, which counts each visitor's clicks.
// The arguments are the Redis URL and the sliding expiry in seconds. It prints its port.
'use strict';
const http = require('node:http');
const { RedisStore } = require('./es_module.js').requireEsModule('connect-redis');
const session = require('express-session');
const { createClient } = require('redis');

async function serve(url, expiryS) {
  const store = new RedisStore({ client: await createClient({ url }).connect() });
  const cookie = { maxAge: 1000 * expiryS };
  const middleware = session({ store, cookie, secret: 'test', rolling: true, resave: false, saveUninitialized: false });
  const server = http.createServer((request, response) => {
    middleware(request, response, (error) => {
      if (error) return response.writeHead(500).end(String(error));
      if (request.url === '/click') request.session.clicks = (request.session.clicks ?? 0) + 1;
      return response.end(String(request.session.clicks ?? 0));
    });
  });
  server.listen(0, '127.0.0.1', () => console.log(server.address().port));
}

serve(process.argv[2], Number(process.argv[3]));
