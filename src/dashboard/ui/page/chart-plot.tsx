import type { JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';

/** The time axis covers at least this long, so that a few points do not look like a trend. */
const minSpanMs = 120_000;
const axisFont = '11px system-ui, sans-serif';
const compactNumber = new Intl.NumberFormat('en', { notation: 'compact' });
const hourAndMinute = new Intl.DateTimeFormat('en', { timeStyle: 'short', hourCycle: 'h23' });

interface PlotProps {
  /** Milliseconds since the Unix epoch, in ascending order. */
  readonly times: readonly number[];
  /** One value for each time. A null is drawn as a gap. */
  readonly values: readonly (number | null)[];
  /** The text alternative. */
  readonly label: string;
  /** Receives the index of the point under the pointer. It must be the same function on every render. */
  readonly onHover: (index: number | undefined) => void;
}

/** Draws one time series with uPlot, in the size and colors that the style sheet gives its element. */
export function Plot({ times, values, label, onHover }: PlotProps): JSX.Element {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);

  useLayoutEffect(() => {
    const element = container.current;
    if (element === null) return undefined;
    const created = new uPlot(optionsFor(element, onHover), [[], []], element);
    plot.current = created;
    const resizes = new ResizeObserver(() => created.setSize(sizeOf(element)));
    resizes.observe(element);
    const colorScheme = matchMedia('(prefers-color-scheme: dark)');
    const redraw = (): void => created.redraw(false);
    colorScheme.addEventListener('change', redraw);
    return () => {
      colorScheme.removeEventListener('change', redraw);
      resizes.disconnect();
      created.destroy();
    };
  }, [onHover]);

  // `times` is a new array on every render, but it changes only together with `values`.
  useLayoutEffect(() => plot.current?.setData([[...times], [...values]]), [values]);

  return <div class="chart-plot" role="img" aria-label={label} ref={container} />;
}

function sizeOf(element: HTMLElement): { readonly width: number; readonly height: number } {
  return { width: element.clientWidth, height: element.clientHeight };
}

function optionsFor(element: HTMLElement, onHover: PlotProps['onHover']): uPlot.Options {
  // A canvas cannot resolve CSS variables, so each draw reads the computed colors.
  const line = (): string => getComputedStyle(element).color;
  const frame = (): CSSStyleDeclaration => getComputedStyle(element.parentElement ?? element);
  const axis: uPlot.Axis = { font: axisFont, stroke: () => frame().color, ticks: { show: false }, gap: 4 };
  return {
    ...sizeOf(element),
    ms: 1,
    padding: [7, 14, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      drag: { x: false, y: false },
      sync: { key: 'history' },
      points: { show: false },
    },
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? undefined)] },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - minSpanMs), max] },
      y: { range: (_, __, max) => [0, axisMaximum(max)] },
    },
    axes: [
      {
        ...axis,
        size: 18,
        space: 60,
        grid: { show: false },
        incrs: [1, 2, 5, 10, 15, 30, 60, 120, 360, 720].map((minutes) => minutes * 60_000),
        values: (_, ticks) => ticks.map((time) => hourAndMinute.format(time)),
      },
      {
        ...axis,
        size: 36,
        space: 10,
        grid: { width: 1, stroke: () => frame().borderTopColor },
        splits: (_, __, ___, max) => [0, max / 2, max],
        values: (_, ticks) => ticks.map((value) => compactNumber.format(value)),
      },
    ],
    series: [
      {},
      {
        width: 1.5,
        stroke: line,
        fill: () => `color-mix(in srgb, ${line()} 14%, transparent)`,
        points: { show: false, size: 4, fill: line, filter: isolatedPoints },
      },
    ],
  };
}

/** Returns a round number that is at least `max`, and whose half is an integer. */
function axisMaximum(max: number): number {
  if (!(max > 2)) return 2;
  const magnitude = 10 ** Math.floor(Math.log10(max));
  return magnitude * ([1, 2, 4, 6, 8].find((factor) => factor * magnitude >= max) ?? 10);
}

/** Returns the indexes of the points between two gaps, which a line alone would not show. */
function isolatedPoints({ data }: uPlot): number[] {
  const values = Array.from(data[1] ?? []);
  const isObserved = (index: number): boolean => typeof values[index] === 'number';
  return [...values.keys()].filter((i) => isObserved(i) && !isObserved(i - 1) && !isObserved(i + 1));
}
