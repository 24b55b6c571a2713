import type { ComponentChildren, Context, JSX } from 'preact';
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { trimPasted } from '../../../base/pasted-text.js';
import type { JobView, ProcessId, ResourceId, ResourceKind } from '../../overview/views.js';
import { hrefOf, routeOf } from './route.js';

export const kindLabels: Readonly<Record<ResourceKind, string>> = {
  mutex: 'lock',
  rwLock: 'read/write lock',
  semaphore: 'semaphore',
  election: 'election',
  queue: 'queue',
  group: 'group',
  gate: 'gate',
  cyclicBarrier: 'barrier',
  doubleBarrier: 'double barrier',
  latch: 'latch',
  rateLimiter: 'rate limiter',
};

/** The search text, which is highlighted in names. */
export const SearchText: Context<string> = createContext('');
/** Whether there are several namespaces, so that links to resources must include theirs. */
export const ShowsNamespaces: Context<boolean> = createContext(false);

/** Whether long names and values are truncated in the middle, as in tables. */
export const TruncatesNames: Context<boolean> = createContext(false);
export const maxNameLength = 120;

type Excerpt = Omit<NonNullable<JobView['match']>, 'field'>;

interface NameProps {
  readonly children: string;
  readonly isFull?: boolean;
  /** The part of the text that a search on the server found, which is shown instead. */
  readonly excerpt?: Excerpt | undefined;
}

/** Shows untrusted text. Invisible characters and bidirectional controls appear as their code points. */
export function Name({ children, isFull = false, excerpt }: NameProps): JSX.Element {
  const isTruncated = useContext(TruncatesNames) && !isFull;
  const text = isTruncated ? truncated(children) : children;
  const searched = useContext(SearchText);
  const marked = excerpt ?? splitAt(text, searched);
  if (!marked) return <bdi class="name">{withVisibleControls(text)}</bdi>;
  return (
    <bdi class="name">
      {withVisibleControls(marked.before)}
      <mark>{withVisibleControls(marked.text)}</mark>
      {withVisibleControls(marked.after)}
    </bdi>
  );
}

/** Shows a whole name. Whitespace around it appears as code points too, so that it cannot pass for another name. */
export function ExactName({ children }: Pick<NameProps, 'children'>): JSX.Element {
  const inner = trimPasted(children);
  const start = children.indexOf(inner);
  const marks = (text: string): JSX.Element[] => Array.from(text, codePoint);
  return (
    <>
      {marks(children.slice(0, start))}
      <Name>{inner}</Name>
      {marks(children.slice(start + inner.length))}
    </>
  );
}

function splitAt(text: string, searched: string): Excerpt | undefined {
  const at = searched === '' ? -1 : text.toLowerCase().indexOf(searched.toLowerCase());
  if (at < 0) return undefined;
  const end = at + searched.length;
  return { before: text.slice(0, at), text: text.slice(at, end), after: text.slice(end) };
}

function truncated(text: string): string {
  return text.length <= maxNameLength ? text : text.replace(/^(.{90}).*(.{29})$/su, '$1…$2');
}

/** Keeps joiners, which Persian, Hindi and emoji need, and the line breaks of error messages. */
function withVisibleControls(text: string): (string | JSX.Element)[] {
  return text
    .split(/((?![\n\t\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/u)
    .map((part, index) => (index % 2 === 0 ? part : codePoint(part)));
}

function codePoint(character: string): JSX.Element {
  const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
  return <i class="control-character">{`U+${code}`}</i>;
}

export function withCommas(names: readonly ComponentChildren[]): ComponentChildren {
  return names.map((name, index) => [index > 0 && ', ', name]);
}

/** Shows the id of a party or a member, if it has one, after its name or role. */
export function IdNote({ id }: { readonly id: string | undefined }): JSX.Element | null {
  if (id === undefined) return null;
  return (
    <small>
      {' '}
      id <Name>{id}</Name>
    </small>
  );
}

export interface HolderProps {
  readonly holder?: ProcessId | undefined;
  readonly owner?: string | undefined;
}

/** Shows the name, host and pid of a process with a link to its page, or the owner of a reservation. */
export function HolderName({ holder, owner }: HolderProps): JSX.Element {
  if (owner !== undefined)
    return (
      <span class="holder reservation" title={owner}>
        the reservation of <Name>{owner}</Name>
      </span>
    );
  if (holder === undefined) return <span class="holder">another program</span>;
  const address = `${holder.host}:${holder.pid}`;
  return (
    <span class="holder">
      <ProcessLink process={holder} />
      {holder.name !== address && (
        <small>
          {' '}
          <Name>{address}</Name>
        </small>
      )}
    </span>
  );
}

/** Links to the page of a process, showing only its name. Only that page has the whole of a long name. */
export function ProcessLink({ process: { name, host, pid } }: { readonly process: ProcessId }): JSX.Element {
  return (
    <a class="process" href={hrefOf({ view: 'process', process: { name, host, pid } })}>
      <Name>{truncated(name)}</Name>
    </a>
  );
}

/** Links to the page of a resource. It includes the namespace if there are several. */
export function ResourceLink({ resource }: { readonly resource: ResourceId }): JSX.Element {
  const showsNamespace = useContext(ShowsNamespaces);
  return (
    <a class="resource" href={hrefOf(routeOf(resource))}>
      {showsNamespace && (
        <span class="namespace">
          <Name>{resource.namespace}</Name>:
        </span>
      )}
      <ExactName>{resource.name}</ExactName>
    </a>
  );
}

interface JobIdLinkProps extends Pick<NameProps, 'excerpt'> {
  readonly queue: ResourceId;
  readonly id: string;
}

/** Links to the page of a job, showing its id. */
export function JobIdLink({ queue, id, excerpt }: JobIdLinkProps): JSX.Element {
  return (
    <a class="job" href={hrefOf({ view: 'job', thing: queue, id })}>
      {excerpt ? <Name excerpt={excerpt}>{id}</Name> : <ExactName>{id}</ExactName>}
    </a>
  );
}
