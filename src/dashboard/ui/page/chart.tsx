import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { durationText, numberText } from '../../../base/format.js';
import type { History } from '../../overview/views.js';
import { Plot } from './chart-plot.js';

interface Series {
  readonly field: 'completed' | 'failed' | 'backlog';
  readonly title: string;
  readonly unit: string;
}

const allSeries: readonly Series[] = [
  { field: 'completed', title: 'Throughput', unit: 'jobs/min' },
  { field: 'failed', title: 'Failures', unit: 'attempts/min' },
  { field: 'backlog', title: 'Ready and grouped', unit: 'jobs' },
];

/** A line needs two points. */
const minPoints = 2;

/** Shows throughput, failures and backlog side by side. Hovering over one shows that time in all three. */
export function HistoryCharts({ history }: { readonly history: History }): JSX.Element {
  const [hovered, setHovered] = useState<number>();
  return (
    <div class="charts" role="group" aria-label="History">
      {allSeries.map((series) => (
        <Chart key={series.field} series={series} history={history} hovered={hovered} onHover={setHovered} />
      ))}
    </div>
  );
}

interface ChartProps {
  readonly series: Series;
  readonly history: History;
  /** The index of the point under the pointer. */
  readonly hovered: number | undefined;
  readonly onHover: (index: number | undefined) => void;
}

function Chart({ series, history, hovered, onHover }: ChartProps): JSX.Element {
  const values = useMemo(() => valuesOf(history, series), [history, series]);
  const start = Date.parse(history.start);
  const times = values.map((_, index) => start + index * history.stepMs);
  const observed = values.filter((value) => value !== null);
  const hoveredTime = hovered === undefined ? undefined : times[hovered];
  const shown = values.at(hovered ?? -1) ?? undefined;
  return (
    <figure class={`chart chart-${series.field}`}>
      <figcaption>
        <span class="chart-title">{series.title}</span>{' '}
        <span class="chart-value">
          {shown === undefined ? (
            'no data'
          ) : (
            <>
              <b>{figureText(shown)}</b> {series.unit}
            </>
          )}
          {hoveredTime !== undefined && ` at ${clockText(hoveredTime)}`}
        </span>
      </figcaption>
      {observed.length < minPoints ? (
        <p class="chart-collecting">Collecting data. History starts when the dashboard is first viewed.</p>
      ) : (
        <Plot
          times={times}
          values={values}
          label={description(series, observed, values.length * history.stepMs)}
          onHover={onHover}
        />
      )}
    </figure>
  );
}

/**
 * Returns the points to draw. A rate is averaged over the preceding minute, because a single job in a step of
 * 5 s would otherwise be a spike of 12 per minute.
 */
function valuesOf(history: History, { field }: Series): readonly (number | null)[] {
  const values = history[field];
  if (field === 'backlog') return values;
  const steps = Math.ceil(60_000 / history.stepMs);
  return values.map((value, index) => {
    const minute = values.slice(Math.max(0, index + 1 - steps), index + 1);
    return value === null ? null : average(minute.filter((each) => each !== null));
  });
}

function average(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/** Describes a chart for screen readers. */
function description({ title, unit }: Series, observed: readonly number[], spanMs: number): string {
  const [min, mean, max] = [Math.min(...observed), average(observed), Math.max(...observed)].map(figureText);
  return `${title} in the last ${durationText(spanMs)}: minimum ${min}, average ${mean}, maximum ${max} ${unit}`;
}

function clockText(time: number): string {
  return new Date(time).toLocaleTimeString('en', { hourCycle: 'h23' });
}

/** Formats a rate or a count, with one decimal place below 10. */
export function figureText(value: number): string {
  return numberText(value < 10 ? Math.round(value * 10) / 10 : Math.round(value));
}
