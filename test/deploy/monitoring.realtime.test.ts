import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';

import { parse } from 'yaml';

import { Metrics } from '../../src/dashboard/ui/metrics.js';
import { documentedTable } from '../operations/document.js';
import { root, run } from '../project/program.js';
import { FakeOverview } from '../dashboard/ui/fake-overview.js';
import { parseMetrics } from '../dashboard/ui/metrics-text.js';
import { documentedBlock } from './readme.js';
import { etcdSeries } from './etcd-series.js';
import { incidents } from './incidents.js';
import { programSeries } from './program-series.js';
import { parseQuery, type Series } from './promql.js';

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly description: string };
}

interface Panel {
  readonly id: number;
  readonly title: string;
  readonly type: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly targets?: readonly { readonly expr: string; readonly legendFormat?: string }[];
}

function read(name: string): string {
  return readFileSync(join(root, 'deploy/monitoring', name), 'utf8');
}

const { groups } = parse(read('alerts.yml')) as { readonly groups: readonly { readonly rules: Rule[] }[] };
const rules = groups.flatMap((group) => group.rules);
const { panels, templating } = JSON.parse(read('board.json')) as {
  readonly panels: readonly Panel[];
  readonly templating: { readonly list: readonly { readonly query: string | { readonly query: string } }[] };
};

/** Substitutes Grafana's variables. */
function filled(expr: string): string {
  return expr.replaceAll('$namespace', '.*').replaceAll('$__rate_interval', '5m');
}

async function uiSeries(): Promise<readonly Series[]> {
  const metrics = parseMetrics(await new Metrics(FakeOverview.withOneOfEach()).text());
  return [...metrics].flatMap(([name, { samples }]) =>
    samples.map(({ labels }) => ({ __name__: name, ...labels })),
  );
}

/** Series of kube-state-metrics. */
const cronJobSeries = ['kube_cronjob_created', 'kube_cronjob_status_last_successful_time'].map((name) => ({
  __name__: name,
  namespace: 'shop',
  cronjob: 'etcd-snapshot',
}));

/** All series that Prometheus would scrape, including the target labels that it adds. */
const known = [...(await uiSeries()), ...(await programSeries()), ...etcdSeries, ...cronJobSeries].map(
  (series) => ({
    ...series,
    job: 'shop',
    instance: 'shop-0:8379',
  }),
);

/**
 * Checks that an expression uses only existing series and labels.
 *
 * @returns the labels of its result
 */
function labelsOf(expr: string): readonly string[] {
  const { selectors, groupings, by } = parseQuery(filled(expr));
  const found = selectors.map((isWanted) => known.filter(isWanted));
  for (const series of found) expect(series, `nothing is selected by a part of ${expr}`).not.toHaveLength(0);
  const labels = [...new Set(found.flat().flatMap((series) => Object.keys(series)))];
  expect(labels).toEqual(expect.arrayContaining([...groupings]));
  return by ?? labels;
}

describe('alerts.yml', () => {
  it.each(rules)('$alert queries existing series and labels', ({ expr, annotations }) => {
    const labels = labelsOf(expr);
    const text = Object.values(annotations).join(' ');
    for (const [, label] of text.matchAll(/\$labels\.(\w+)/g)) expect(labels).toContain(label);
  });

  it('gives each alert a unique name, a severity, a summary and a description', () => {
    expect(new Set(rules.map(({ alert }) => alert)).size).toBe(rules.length);
    for (const { labels, annotations } of rules) {
      expect(['critical', 'warning']).toContain(labels.severity);
      expect(annotations.summary).toMatch(/\S/);
      expect(annotations.description).toMatch(/\S/);
    }
  });

  it('has an incident for each alert, which promtool replays', () => {
    expect(new Set(incidents.map(({ alert }) => alert))).toEqual(new Set(rules.map(({ alert }) => alert)));
  });

  it('becomes a PrometheusRule with the command in the README', async () => {
    const code = documentedBlock('rules for the operator');
    const applied = await run('bash', ['-euc', `kubectl() { cat; }\n${code}`], { cwd: join(root, 'deploy') });
    expect(parse(applied)).toMatchObject({ kind: 'PrometheusRule', spec: { groups } });
  });

  // monitoring.md: observability
  it('contains exactly the alerts that the manual lists', () => {
    const documented = documentedTable('alert-table').flatMap(([names = '']) => names.match(/\w+/g) ?? []);
    expect(new Set(rules.map(({ alert }) => alert))).toEqual(new Set(documented));
  });

  it('the client metrics and labels in the manual exist', () => {
    for (const [cell = ''] of documentedTable('client-metric-table')) {
      const [name, ...labels] = [...cell.matchAll(/`(\w+)`/g)].map(([, word]) => word);
      expect(labelsOf(`{__name__=~"${name}(_bucket)?"}`)).toEqual(expect.arrayContaining(labels));
    }
  });

  it('the check detects a wrong name, label or value, and a syntax error', () => {
    expect(() => labelsOf('conclave_job > 0')).toThrow('nothing is selected');
    expect(() => labelsOf('conclave_jobs{status="dead"}')).toThrow('nothing is selected');
    expect(() => labelsOf('conclave_jobs{state="died"}')).toThrow('nothing is selected');
    expect(() => labelsOf('sum by (lock) (conclave_jobs)')).toThrow();
    expect(() => labelsOf('conclave_jobs >')).toThrow(SyntaxError);
  });
});

describe('board.json', () => {
  const shown = panels.filter(({ type }) => type !== 'row');

  it.each(shown)('$title: queries existing series and labels', ({ targets = [] }) => {
    expect(targets).not.toHaveLength(0);
    for (const { expr, legendFormat = '' } of targets) {
      const labels = labelsOf(expr);
      for (const [, label] of legendFormat.matchAll(/\{\{(\w+)\}\}/g)) expect(labels).toContain(label);
    }
  });

  it('fills its variable from an existing label', () => {
    const queries = templating.list.flatMap(({ query }) => (typeof query === 'string' ? [] : [query.query]));
    expect(queries).toHaveLength(1);
    const [, metric = '', label] = /^label_values\((\w+), (\w+)\)$/.exec(queries[0]!) ?? [];
    expect(labelsOf(metric)).toContain(label);
  });

  it('has no overlapping panels or duplicate panel ids', () => {
    expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
    const cells = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
      Array.from({ length: w * h }, (_, i) => `${x + (i % w)} ${y + Math.floor(i / w)}`),
    );
    expect(new Set(cells).size).toBe(cells.length);
    for (const { gridPos } of panels) expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24);
  });
});
