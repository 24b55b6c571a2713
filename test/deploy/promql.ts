import { parser } from '@prometheus-io/lezer-promql';

/** The labels of a time series, including `__name__`. */
export type Series = Readonly<Record<string, string>>;

export interface Query {
  /** One predicate per selector. */
  readonly selectors: readonly ((series: Series) => boolean)[];
  /** Labels of `by`, `on` and `ignoring`. */
  readonly groupings: readonly string[];
  /** Labels of the result, if it is an aggregation. */
  readonly by: readonly string[] | undefined;
}

const matches: Readonly<Record<string, (actual: string, wanted: string) => boolean>> = {
  '=': (actual, wanted) => actual === wanted,
  '!=': (actual, wanted) => actual !== wanted,
  '=~': (actual, wanted) => new RegExp(`^(?:${wanted})$`).test(actual),
  '!~': (actual, wanted) => !new RegExp(`^(?:${wanted})$`).test(actual),
};

/** @throws SyntaxError */
export function parseQuery(text: string): Query {
  const selectors: { label: string; operator: string; value: string }[][] = [];
  const groupings: string[] = [];
  let by: string[] | undefined;
  parser.parse(text).iterate({
    enter: ({ name, from, to, node }) => {
      const source = text.slice(from, to);
      if (name === '⚠') throw new SyntaxError(`no PromQL at ${from}: ${text}`);
      if (name === 'VectorSelector') selectors.push([]);
      if (name === 'Identifier') selectors.at(-1)?.push({ label: '__name__', operator: '=', value: source });
      if (name === 'UnquotedLabelMatcher') {
        const [, label = '', operator = '', value = ''] = /^(\w+)\s*([=!~]+)\s*"(.*)"$/.exec(source) ?? [];
        selectors.at(-1)?.push({ label, operator, value });
      }
      if (name !== 'GroupingLabels') return;
      const labels = source.match(/\w+/g) ?? [];
      groupings.push(...labels);
      if (node.parent?.name === 'AggregateModifier') by ??= labels;
    },
  });
  return {
    selectors: selectors.map(
      (matchers) => (series) =>
        matchers.every(({ label, operator, value }) => matches[operator]!(series[label] ?? '', value)),
    ),
    groupings,
    by,
  };
}
