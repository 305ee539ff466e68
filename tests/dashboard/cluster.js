// A `quartet dev` cluster for one test, on free ports, with its data in a temporary directory.
'use strict';
const assert = require('node:assert');
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const readline = require('node:readline');
const Redis = require('ioredis');

const BINARY = process.env.QUARTET_BIN ?? path.join(__dirname, '../../target/debug/quartet');
/** `quartet dev` also listens up to this far above its first port. */
const PORT_SPAN = 464;
const START_ATTEMPTS = 5;

/** A port in TEST_PORTS=FIRST-LAST. The default lies below the ports of outgoing connections. */
function randomPort() {
  const [first, last] = (process.env.TEST_PORTS ?? '12000-29999').split('-').map(Number);
  return first + Math.floor(Math.random() * (last - first - PORT_SPAN));
}

async function terminate(child, signal = 'SIGTERM') {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await once(child, 'exit');
}

class Cluster {
  #directory = fs.mkdtempSync(path.join(os.tmpdir(), 'quartet-dashboard-'));
  #children = [];
  #clients = [];
  #commands = new Map();

  /**
   * Runs `use` with a new cluster, and then stops it. `password` is that of the default user.
   * `binary` starts the nodes, but does not restart them.
   */
  static async with({ options = [], password, binary = BINARY }, use) {
    const cluster = new Cluster();
    cluster.password = password;
    try {
      await cluster.#start(options, binary);
      return await use(cluster);
    } finally {
      cluster.#clients.forEach((client) => client.disconnect());
      await Promise.all(cluster.#children.map((child) => terminate(child)));
      fs.rmSync(cluster.#directory, { recursive: true, force: true, maxRetries: 5 });
    }
  }

  #spawn(args, stdio = 'ignore', binary = BINARY) {
    const env = { ...process.env, ...(this.password && { QUARTET_REQUIREPASS: this.password }) };
    const child = spawn(binary, args, { stdio, env });
    this.#children.push(child);
    return child;
  }

  async #start(options, binary) {
    let log = '';
    for (let attempt = 0; attempt < START_ATTEMPTS; attempt++) {
      const data = path.join(this.#directory, String(attempt));
      const args = ['dev', '--json', '--data', data, '--port', String(randomPort()), ...options];
      const child = this.#spawn(args, ['ignore', 'pipe', 'pipe'], binary);
      child.stderr.on('data', (chunk) => (log += chunk));
      for await (const line of readline.createInterface({ input: child.stdout })) {
        this.nodes = JSON.parse(line).nodes;
        this.data = data;
        this.scheme = options.includes('--tls') ? 'https' : 'http';
        return;
      }
    }
    throw new Error(`cannot start a cluster:\n${log}`);
  }

  url(id) {
    return `${this.scheme}://${this.nodes[id - 1].http}/`;
  }

  /** A Redis client at a node's standalone port, which has all databases. */
  redis(id) {
    const [host, port] = (this.nodes[id - 1].standalone ?? this.nodes[id - 1].resp).split(':');
    const tls = this.scheme === 'https' ? { ca: fs.readFileSync(path.join(this.data, 'tls/ca.crt')) } : undefined;
    const client = new Redis({ host, port: Number(port), password: this.password, tls });
    client.on('error', () => {});
    this.#clients.push(client);
    return client;
  }

  /** Runs `quartet bench` until the cluster stops. */
  bench(...options) {
    this.#spawn(['bench', '--at', this.nodes[0].resp, '--for', '600s', ...options]);
  }

  async backUp() {
    const child = this.#spawn(['backup', path.join(this.#directory, 'backups'), '--at', this.nodes[0].resp]);
    assert.deepStrictEqual(await once(child, 'exit'), [0, null]);
  }

  kill(id) {
    const { pid } = this.nodes[id - 1];
    const words = fs.readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').slice(1, -1);
    // After a restart, this process is the node's parent.
    this.#commands.set(id, words.with(words.indexOf('--exit-with-parent') + 1, String(process.pid)));
    process.kill(pid, 'SIGKILL');
  }

  /** Starts a killed node again, without the arguments in `omitted`. */
  restart(id, omitted = []) {
    this.nodes[id - 1].pid = this.#spawn(this.#commands.get(id).filter((word) => !omitted.includes(word))).pid;
  }
}

module.exports = { Cluster };
