import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Change, Entry, Json, Violation } from '../history/record.js';
import type { Evidence } from '../workload/workload.js';

/** The parameters of a run, sufficient to recheck it or to start a similar run. */
export interface Facts {
  readonly workload: string;
  readonly namespace: string;
  readonly ttlMs: number;
  /** See `Recorder.stallMs`. @default 0 */
  readonly stallMs?: number;
  readonly options: Json;
  /** The injected faults and their times. */
  readonly schedule: readonly InjectedFault[];
}

/** An injected fault. Its times use the same clock as the history. */
export interface InjectedFault {
  readonly nemesis: string;
  readonly from: number;
  readonly to: number;
  /** Set if the fault had no effect because its target never reached the probe point. */
  readonly isMissed?: true;
  /** Why the fault could not be injected or undone. */
  readonly error?: string;
}

const clientsFolder = 'clients';
/**
 * The maximum delay before a change is recorded. Three members report each change, and at least one is faster
 * than this. If all of them are slow, clients do not learn of the change any sooner.
 */
const lagMs = 1_000;
/** Zero, because all processes read the same machine's clock. */
const clockDrift = 0;

export function evidenceOf(
  entries: readonly Entry[],
  changes: readonly Change[],
  { namespace, ttlMs, stallMs = 0 }: Pick<Facts, 'namespace' | 'ttlMs' | 'stallMs'>,
): Evidence {
  return { entries, changes, namespace, ttlMs, lagMs: lagMs + stallMs, clockDrift };
}

/**
 * The directory of a run. Clients write their histories to it, and the other files are added when the run
 * ends.
 */
export class Archive {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  static create(): Archive {
    const directory = mkdtempSync(join(tmpdir(), 'conclave-chaos-'));
    mkdirSync(join(directory, clientsFolder));
    return new Archive(directory);
  }

  historyOf(client: string): string {
    return join(this.directory, clientsFolder, `${client}.ndjson`);
  }

  /** Returns the entries that all clients have written so far, sorted by time. */
  entries(): Entry[] {
    const folder = join(this.directory, clientsFolder);
    const entries = readdirSync(folder).flatMap((file) => readLines<Entry>(join(folder, file)));
    return entries.sort((a, b) => a.at - b.at);
  }

  write(facts: Facts, changes: readonly Change[], violations: readonly Violation[], logs: string): void {
    this.#put('facts.json', JSON.stringify(facts, null, 2));
    this.#put('changes.ndjson', changes.map((change) => JSON.stringify(change) + '\n').join(''));
    this.#put('violations.json', JSON.stringify(violations, null, 2));
    this.#put('members.log', logs);
  }

  /** Reads the archive, including the violations that the original run found. */
  read(): {
    readonly facts: Facts;
    readonly evidence: Evidence;
    readonly violations: readonly Violation[];
  } {
    const facts = JSON.parse(this.#get('facts.json')) as Facts;
    const violations = JSON.parse(this.#get('violations.json')) as Violation[];
    const changes = readLines<Change>(join(this.directory, 'changes.ndjson'));
    return { facts, evidence: evidenceOf(this.entries(), changes, facts), violations };
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }

  #get(file: string): string {
    return readFileSync(join(this.directory, file), 'utf8');
  }

  #put(file: string, text: string): void {
    writeFileSync(join(this.directory, file), text);
  }
}

/** Reads NDJSON. Ignores an incomplete last line, which a killed process may leave. */
function readLines<T>(path: string): T[] {
  const text = readFileSync(path, 'utf8');
  const lines = text.slice(0, text.lastIndexOf('\n') + 1).split('\n');
  return lines.filter((line) => line !== '').map((line) => JSON.parse(line) as T);
}
