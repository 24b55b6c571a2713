import { numberText } from '../../../base/format.js';
import type { Problem, Symptom } from '../../../dashboard/overview/views.js';
import { escapeControls } from '../../io/printing.js';
import { hangingIndent, truncate } from './fit-text.js';

export interface ProblemLayout {
  /** `brief` is a single line of names. `explained` has a sentence per symptom, and `advised` adds advice. */
  readonly detail: 'brief' | 'explained' | 'advised';
  readonly showsNamespace: boolean;
  readonly width: number;
}

const indent = ' '.repeat(10);

/** Formats a root cause, with its consequences and its advice beneath it. */
export function problemLines(
  problem: Problem,
  { detail, showsNamespace, width }: ProblemLayout,
): readonly string[] {
  const { severity, about, title, text, consequences, consequenceCount, advice } = problem;
  const label = (severity === 'critical' ? 'CRITICAL' : 'warning').padEnd(indent.length);
  const heading = about && showsNamespace ? `[${about.namespace}] ${title}` : title;
  if (detail === 'brief') return [label + briefText(problem, heading, width - label.length)];

  const consequenceLines = (symptom: Symptom): readonly string[] => {
    const namespace = symptom.about?.namespace ?? about?.namespace;
    const prefix = showsNamespace && namespace !== about?.namespace ? `[${namespace}] ` : '';
    return hangingIndent(`${indent}- `, prefix + symptom.text, width);
  };
  const omitted = consequenceCount - consequences.length;
  return [
    ...hangingIndent(label, `${heading}: ${text}`, width),
    ...consequences.flatMap(consequenceLines),
    ...(omitted > 0 ? [`${indent}- and ${numberText(omitted)} more`] : []),
    ...(detail === 'advised' ? hangingIndent(indent, advice, width) : []),
  ];
}

/** Names the resource of a cause, and as many of the affected resources as fit. */
function briefText(
  { about, consequences, consequenceCount }: Problem,
  heading: string,
  width: number,
): string {
  const cause = escapeControls(about ? `${heading}: ${about.name}` : heading);
  const names = consequences.map((symptom) => escapeControls(symptom.about?.name ?? symptom.title));
  for (let shown = names.length; shown > 0; shown--) {
    const rest = consequenceCount > shown ? ` +${numberText(consequenceCount - shown)}` : '';
    const text = `${cause}; affects ${names.slice(0, shown).join(', ')}${rest}`;
    if (text.length <= width) return text;
  }
  return truncate(consequenceCount > 0 ? `${cause}; affects ${numberText(consequenceCount)}` : cause, width);
}
