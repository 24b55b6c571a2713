export interface Metric {
  readonly help: string;
  readonly type: string;
  readonly samples: readonly { readonly labels: Readonly<Record<string, string>>; readonly value: number }[];
}

const name = '[a-zA-Z_:][a-zA-Z0-9_:]*';
const label = '([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\\\\n]|\\\\[\\\\"n])*)"';
const comment = new RegExp(`^# (HELP|TYPE) (${name}) (.*)$`);
const sample = new RegExp(
  `^(${name})(?:\\{(${label}(?:,${label})*)\\})? (NaN|-?\\d+(?:\\.\\d+)?(?:e[+-]\\d+)?)$`,
);

/**
 * Parses version 0.0.4 of the Prometheus text format as strictly as Prometheus does.
 *
 * @throws Error if a line is invalid
 */
export function parseMetrics(text: string): ReadonlyMap<string, Metric> {
  if (!text.endsWith('\n')) throw new Error('the last line has no newline');
  const metrics = new Map<string, { help: string; type: string; samples: Metric['samples'][number][] }>();
  const seen = new Set<string>();
  for (const line of text.split('\n').slice(0, -1)) {
    const [, keyword, described = '', words = ''] = comment.exec(line) ?? [];
    const [, measured = '', labels = ''] = sample.exec(line) ?? [];
    const metric = metrics.get(described || measured) ?? { help: '', type: '', samples: [] };
    if (keyword !== undefined) {
      metric[keyword === 'HELP' ? 'help' : 'type'] = words;
      metrics.set(described, metric);
    } else {
      const series = `${measured}{${labels}}`;
      if (measured === '' || metric.type === '' || seen.has(series)) throw new Error(`invalid line: ${line}`);
      seen.add(series);
      const pairs = [...labels.matchAll(new RegExp(label, 'g'))];
      metric.samples.push({
        labels: Object.fromEntries(pairs.map(([, key = '', value = '']) => [key, unescaped(value)])),
        value: Number(line.slice(line.lastIndexOf(' ') + 1)),
      });
    }
  }
  return metrics;
}

function unescaped(value: string): string {
  return value.replace(/\\(.)/g, (_, each: string) => (each === 'n' ? '\n' : each));
}
