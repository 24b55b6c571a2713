import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { root, run } from '../project/program.js';
import { poll } from './poll.js';

const rulesFile = join(root, 'deploy/monitoring/alerts.yml');
const wordsInRules = new Set(readFileSync(rulesFile, 'utf8').match(/\w+/g));
const scrapeEveryMs = 200;

export interface Target {
  /** The name of the job in deploy/monitoring/prometheus.yml. */
  readonly job: string;
  readonly url: string;
}

type Sample = readonly [series: string, value: number];

/**
 * Scrapes real metrics, and has promtool evaluate the unmodified alert rules on them. Each scrape counts as one
 * minute, so a rule with `for: 10m` fires within seconds.
 */
export class Alerts implements AsyncDisposable {
  readonly #testFile: string;
  readonly #scrapes: ReadonlyMap<string, number>[] = [];
  #scraping: Promise<void> | undefined;
  #isStopped = false;

  private constructor(testFile: string) {
    this.#testFile = testFile;
  }

  /** @param testFile where to write the input of promtool */
  static start(targets: readonly Target[], testFile: string): Alerts {
    const alerts = new Alerts(testFile);
    alerts.#scraping = alerts.#scrapeUntilStopped(targets);
    return alerts;
  }

  untilFiring(alert: string): Promise<void> {
    return this.#until(`group(ALERTS{alertname="${alert}", alertstate="firing"})`, [
      { labels: '{}', value: 1 },
    ]);
  }

  /** Waits until no alert is firing or pending. By default, that excludes the alert for a cluster without backups. */
  untilClear({ except = 'ConclaveSnapshotOld' }: { except?: string } = {}): Promise<void> {
    return this.#until(`ALERTS{alertname!="${except}"}`, []);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#scraping;
  }

  async #scrapeUntilStopped(targets: readonly Target[]): Promise<void> {
    while (!this.#isStopped) {
      const samples = await Promise.all(targets.map((target) => scrape(target, this.#scrapes.length)));
      this.#scrapes.push(new Map(samples.flat()));
      await sleep(scrapeEveryMs);
    }
  }

  /** Waits until the query has the expected result at a scrape that started after this call. */
  async #until(query: string, expected: readonly object[]): Promise<void> {
    const inFlight = this.#scrapes.length;
    await poll(() => {
      const latest = this.#scrapes.length - 1;
      if (latest <= inFlight) throw new Error('no scrape has finished');
      const check = { expr: query, eval_time: `${latest}m`, exp_samples: expected };
      const test = { interval: '1m', input_series: this.#series(), promql_expr_test: [check] };
      writeFileSync(this.#testFile, JSON.stringify({ rule_files: [rulesFile], tests: [test] }));
      return run('promtool', ['test', 'rules', this.#testFile], { cwd: root });
    });
  }

  #series(): { series: string; values: string }[] {
    return [...new Set(this.#scrapes.flatMap((samples) => [...samples.keys()]))].map((series) => ({
      series,
      values: this.#scrapes.map((samples) => samples.get(series) ?? 'stale').join(' '),
    }));
  }
}

/** Returns the samples that the rules use, with the labels and the `up` series that Prometheus adds. */
async function scrape({ job, url }: Target, minute: number): Promise<Sample[]> {
  const text = await fetch(`${url}/metrics`, { signal: AbortSignal.timeout(10_000) })
    .then(async (response) => (response.ok ? `up 1\n${await response.text()}` : 'up 0'))
    .catch(() => 'up 0');
  // promtool's clock starts at 0, so timestamps move with it and keep their distance from `time()`.
  const clockShift = minute * 60 - Math.round(Date.now() / 1_000);
  return [...text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)]
    .filter(([, name = '', labels = '']) => isUsedByRules(name, labels))
    .map(([, name = '', labels = '', value]) => [
      `${name}{job="${job}",instance="${new URL(url).host}",${labels}}`,
      Number(value) + (name.endsWith('_timestamp_seconds') ? clockShift : 0),
    ]);
}

/** etcd has hundreds of series for other gRPC methods, which would only slow promtool down. */
function isUsedByRules(name: string, labels: string): boolean {
  const method = /grpc_method="(\w+)"/.exec(labels)?.[1];
  return wordsInRules.has(name) && (method === undefined || wordsInRules.has(method));
}
