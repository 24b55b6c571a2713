// A temporary etcd that listens on free loopback ports. It is stopped and its data is deleted when this process exits.
import { spawn } from 'node:child_process';
import { accessSync, constants, mkdtempSync, rmSync } from 'node:fs';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { reservePorts } from './ports.js';

/** @returns the path of `etcd`, if it is on the PATH */
export function findEtcd() {
  const folders = (process.env.PATH ?? '').split(delimiter).filter(Boolean);
  return folders.map((folder) => join(folder, 'etcd')).find(isExecutable);
}

function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export class Etcd {
  #folder = mkdtempSync(join(tmpdir(), 'conclave-demo-'));
  #server;
  #guard;
  endpoint;

  /** Resolves when the process has been spawned. etcd accepts requests a moment later. */
  async start(program) {
    const [client, peer] = (await reservePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const flags = [
      `--data-dir=${this.#folder}`,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
    ];
    this.#server = spawn(program, flags, { stdio: 'ignore' });
    await once(this.#server, 'spawn');
    // If this process is killed, the pipe closes, and the shell kills etcd and deletes its data.
    const script = 'read -r line; kill -9 "$0"; rm -rf "$1"';
    this.#guard = spawn('/bin/sh', ['-c', script, String(this.#server.pid), this.#folder], {
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.endpoint = client;
  }

  async [Symbol.asyncDispose]() {
    if (this.#server?.kill('SIGKILL')) await once(this.#server, 'exit');
    this.stopNow();
  }

  /** Stops etcd synchronously, for use in an `exit` listener. Idempotent. */
  stopNow() {
    this.#server?.kill('SIGKILL');
    this.#guard?.kill('SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
