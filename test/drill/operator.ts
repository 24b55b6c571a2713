import { randomUUID } from 'node:crypto';
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { pathOf } from '../../scripts/etcd-versions.js';
import { deployedSeries } from '../deploy/deployed-series.js';
import { documentedSnippet } from '../operations/document.js';
import { allDocuments } from '../project/documents.js';
import { programFolder, root, run } from '../project/program.js';

export type Variables = Readonly<Record<string, string>>;

/** A shell in a temporary folder that stands in for `deploy/`, with `conclave` and etcd's tools on the PATH. */
export class Operator implements Disposable {
  readonly #folder = programFolder();
  #exported: Variables = {
    PATH: [this.#folder, dirname(pathOf(deployedSeries, 'etcdctl')), process.env['PATH']].join(delimiter),
  };

  static open(): Operator {
    const operator = new Operator();
    for (const script of ['certificates.sh', 'revision-bump.sh'])
      cpSync(join(root, 'deploy', script), operator.path(script));
    return operator;
  }

  path(file: string): string {
    return join(this.#folder, file);
  }

  /** Sets variables for all later commands. */
  export(variables: Variables): void {
    this.#exported = { ...this.#exported, ...variables };
  }

  /** Resolves with the output of the commands, or rejects if one fails. */
  async run(commands: string, variables: Variables = {}): Promise<string> {
    const options = { cwd: this.#folder, env: { ...this.#exported, ...variables }, timeoutMs: 60_000 };
    return (await run('bash', ['--norc', '-euo', 'pipefail', '-c', commands], options)).trim();
  }

  /** Runs the block that a page marks with `<!-- commands: NAME -->`, for the service's namespace. */
  runDocumented(name: string, variables: Variables = {}): Promise<string> {
    const { code } = documentedSnippet(`commands: ${name}`, allDocuments());
    return this.run(code.replaceAll('shop', 'shipping'), variables);
  }

  /** Writes a random password to the file `NAME.password`, and returns it. */
  createPassword(name: string): string {
    const password = randomUUID();
    writeFileSync(this.path(`${name}.password`), `${password}\n`);
    return password;
  }

  /** Copies the current certificates to the folders of these hosts. */
  async installCertificates(hosts: readonly string[]): Promise<void> {
    await this.run(`for host in ${hosts.join(' ')}; do mkdir -p $host; cp certificates/* $host; done`);
  }

  /** Simulates the passage of time by signing certificates again. With 0 days, they have expired on return. */
  async expireIn(days: number, files: readonly string[]): Promise<void> {
    const commands = `echo subjectAltName=IP:127.0.0.1 > extensions
      openssl x509 -x509toreq -in "$FILE.crt" -signkey "$FILE.key" | openssl x509 -req -sha256 -days ${days} \\
        -CA certificates/ca.crt -CAkey ca.key -set_serial 1$RANDOM -extfile extensions -out aged.crt
      mv aged.crt "$FILE.crt"`;
    for (const file of files) await this.run(commands, { FILE: file.replace('.crt', '') });
    if (days === 0) await this.run('sleep 1'); // A certificate is valid through its last second.
  }

  [Symbol.dispose](): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
