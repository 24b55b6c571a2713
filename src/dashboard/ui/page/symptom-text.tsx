import type { JSX } from 'preact';
import type { ResourceId, Symptom } from '../../overview/views.js';
import { kindLabels, Name, ProcessLink, ResourceLink } from './names.js';
import { hrefOf, processRowKey, resourceKey, routeOf } from './route.js';

/** A resource or process that the text of a symptom names. */
interface Mention {
  readonly name: string;
  /** The word that usually precedes the name. It distinguishes a name from an ordinary word. */
  readonly label: string;
  readonly href: string;
  /** Set if several processes have this name, so that the text does not show which of them is meant. */
  readonly isAmbiguous?: boolean;
  /** The link to append if the text does not contain the name, for example because it was truncated. */
  readonly fallback: JSX.Element;
}

interface Match {
  readonly start: number;
  readonly end: number;
  readonly mention: Mention;
}

/** Shows the text of a symptom, in which the names of its resources and processes are links. */
export function SymptomText({ symptom }: { readonly symptom: Symptom }): JSX.Element {
  const { text } = symptom;
  const mentions = mentionsOf(symptom);
  const matches = findMatches(
    text,
    mentions.filter(({ isAmbiguous }) => !isAmbiguous),
  );
  const unmatched = mentions.filter((mention) => !matches.some((match) => match.mention === mention));
  return (
    <span class="text">
      {matches.map(({ start, mention: { href, name } }, index) => [
        <Name isFull>{text.slice(matches[index - 1]?.end ?? 0, start)}</Name>,
        <a href={href}>
          <Name isFull>{name}</Name>
        </a>,
      ])}
      <Name isFull>{text.slice(matches.at(-1)?.end ?? 0)}</Name>
      {unmatched.map(({ fallback }) => [' · ', fallback])}
    </span>
  );
}

function mentionsOf({ about, group, resources, processes }: Symptom): Mention[] {
  return [
    ...(about && group !== undefined ? [groupMention(about, group)] : []),
    ...resources.map((resource) => ({
      name: resource.name,
      label: `${kindLabels[resource.kind]} `,
      href: hrefOf(routeOf(resource)),
      fallback: <ResourceLink key={resourceKey(resource)} resource={resource} />,
    })),
    ...processes.map((process) => {
      const { name, host, pid } = process;
      const href = hrefOf({ view: 'process', process });
      const isAmbiguous = processes.some((other) => other !== process && other.name === name);
      const fallback = isAmbiguous ? (
        <a key={processRowKey(process)} href={href}>
          <Name isFull>{`${name} (${host}, pid ${pid})`}</Name>
        </a>
      ) : (
        <ProcessLink key={processRowKey(process)} process={process} />
      );
      return { name, label: 'by ', href, isAmbiguous, fallback };
    }),
  ];
}

function groupMention(queue: ResourceId, group: string): Mention {
  const href = hrefOf({ view: 'queue', thing: queue, group });
  return {
    name: group,
    label: 'group ',
    href,
    fallback: (
      <a key={href} href={href}>
        <Name>{group}</Name>
      </a>
    ),
  };
}

/** Returns one occurrence of each name in the text, in order and without overlaps. */
function findMatches(text: string, mentions: readonly Mention[]): Match[] {
  const matches: Match[] = [];
  for (const mention of mentions.toSorted((a, b) => b.name.length - a.name.length)) {
    const { name, label } = mention;
    const starts = occurrences(text, name).filter((at) =>
      matches.every(({ start, end }) => at >= end || at + name.length <= start),
    );
    const start = starts.find((at) => text.endsWith(label, at)) ?? starts[0];
    if (start !== undefined) matches.push({ start, end: start + name.length, mention });
  }
  return matches.sort((a, b) => a.start - b.start);
}

/** Returns the positions at which the name is a whole word, so that `api-7` does not match `api-70`. */
function occurrences(text: string, name: string): number[] {
  const escaped = name.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&');
  const pattern = new RegExp(`(?<=^|[\\s("])${escaped}(?=[)",.:;]*(?:\\s|$)|'s\\b)`, 'g');
  return [...text.matchAll(pattern)].map(({ index }) => index);
}
