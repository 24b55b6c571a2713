import type { Context, JSX } from 'preact';
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Holder } from '../../session/holder.js';
import type { ResourceId, ResourceKind } from '../../overview/views.js';
import { addressOf, placeOf } from './place.js';

export const kindWords: Readonly<Record<ResourceKind, string>> = {
  mutex: 'lock',
  rwLock: 'read/write lock',
  semaphore: 'semaphore',
  election: 'election',
  queue: 'queue',
  group: 'group',
  gate: 'gate',
};

/** What is searched for, to be marked where it stands. */
export const Searched: Context<string> = createContext('');
/** Whether there are several namespaces, so that each thing names its own. */
export const ManyNamespaces: Context<boolean> = createContext(false);

/** Whether long names and values are cut in the middle: the page of the thing shows all of it. */
export const Shortened: Context<boolean> = createContext(false);
const mostShown = 120;

interface NameProps {
  readonly children: string;
  readonly isWhole?: boolean;
}

/** What others have written, as text. What cannot be seen, or would turn the text around it, is spelled out. */
export function Name({ children, isWhole = false }: NameProps): JSX.Element {
  const isShort = useContext(Shortened) && !isWhole;
  const text = isShort ? shortened(children) : children;
  const searched = useContext(Searched);
  const at = searched === '' ? -1 : text.toLowerCase().indexOf(searched.toLowerCase());
  if (at < 0) return <bdi class="name">{spelledOut(text)}</bdi>;
  const end = at + searched.length;
  return (
    <bdi class="name">
      {spelledOut(text.slice(0, at))}
      <mark>{spelledOut(text.slice(at, end))}</mark>
      {spelledOut(text.slice(end))}
    </bdi>
  );
}

function shortened(text: string): string {
  return text.length <= mostShown ? text : text.replace(/^(.{90}).*(.{29})$/su, '$1…$2');
}

/** Joiners stay: Persian, Hindi and emoji are written with them. So do the line breaks of errors. */
function spelledOut(text: string): (string | JSX.Element)[] {
  return text
    .split(/((?![\n\t\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])/u)
    .map((part, index) => (index % 2 === 0 ? part : <i class="unseen">{codeOf(part)}</i>));
}

function codeOf(character: string): string {
  return `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
}

/** `api-7`, and in small where that runs. */
export function HolderName({ holder }: { readonly holder: Holder | undefined }): JSX.Element {
  if (holder === undefined) return <span class="holder">another program</span>;
  const process = `${holder.host}:${holder.pid}`;
  return (
    <span class="holder">
      <Name>{holder.name}</Name>
      {holder.name !== process && (
        <small>
          {' '}
          <Name>{process}</Name>
        </small>
      )}
    </span>
  );
}

export function ThingLink({ thing }: { readonly thing: ResourceId }): JSX.Element {
  const isNamed = useContext(ManyNamespaces);
  return (
    <a class="thing" href={addressOf(placeOf(thing))}>
      {isNamed && (
        <span class="namespace">
          <Name>{thing.namespace}</Name>:
        </span>
      )}
      <Name>{thing.name}</Name>
    </a>
  );
}
