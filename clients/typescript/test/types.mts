// The installed declarations, as an ES module uses them. This file is compiled, not run.
import type { Cluster, Redis } from 'ioredis';
import { Quartet, sessions } from 'quartet-client';

declare const client: Redis | Cluster;
declare const resp3: Redis<'resp3'>;
const db = new Quartet(client);

(await db.at('causal').incr('k')) satisfies number;
(await db.at('linearizable;50ms, causal').getBuffer('k')) satisfies Buffer | null;
(await db.multi().incr('k').exec()) satisfies [Error | null, unknown][] | null;
(await db.lock('k', ({ token }) => token)) satisfies bigint;
(await db.zscore('k', 'm')) satisfies string | null;
(await new Quartet(resp3).zscore('k', 'm')) satisfies number | null;
sessions(new Quartet(resp3));
for await (const event of db.watch('k')) if (event.kind === 'change') event.version satisfies bigint;

// @ts-expect-error The level does not exist.
db.at('strong');
// @ts-expect-error The result is not `any`.
(await db.incr('k')) satisfies string;
