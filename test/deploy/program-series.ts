import { everyMetric } from '../integrations/otel/every-metric.js';
import type { Series } from './promql.js';

/**
 * Returns the series that `conclave/otel` emits, under the names that Prometheus gives to OpenTelemetry
 * metrics.
 */
export async function programSeries(): Promise<readonly Series[]> {
  return (await everyMetric()).map(({ name, unit, labels, sum }) => ({
    ...Object.fromEntries(Object.entries(labels).map(([label, value]) => [escaped(label), String(value)])),
    __name__: `${escaped(name)}${unit === 's' ? '_seconds' : ''}_${sum === undefined ? 'total' : 'bucket'}`,
    ...(sum !== undefined && { le: '+Inf' }),
  }));
}

function escaped(name: string): string {
  return name.replaceAll('.', '_');
}
