import { shellWord } from '../../base/format.js';
import { configKey, folderPrefix, gateKey, waitQueuePrefix } from '../../base/keys.js';
import { type Conclave, type KeyRange, type NameOrPath, prefix, range } from '../../index.js';
import { QueueLayout } from '../../queue/model/keys.js';
import { exitStatus, Failure } from '../failure.js';
import { nameOf, warn } from '../io/printing.js';
import { namespaceHint, notFoundFailure } from './other-namespaces.js';
import { similarNameHint } from './similar-names.js';

/** A resource that a command changes, and that is expected to exist already. */
export type Resource =
  | { readonly kind: 'queue'; readonly name: string; readonly group?: string | undefined }
  | { readonly kind: 'semaphore' | 'latch' | 'gate' | 'config'; readonly place: NameOrPath };

/** How to find out whether a resource exists, and what to report if it does not. */
interface Lookup {
  readonly place: NameOrPath;
  /** The resource exists if there is a key in any of these. etcd visits a whole range, so the small ones come first. */
  readonly ranges: readonly (string | KeyRange)[];
  /** The prefix under which resources of this kind are stored by name. */
  readonly siblings: string;
  readonly nothing: string;
}

/**
 * Warns on stderr if a resource does not exist, which usually means a typo or the wrong namespace. Never
 * rejects, so a role that may not read the resource can still change it.
 */
export async function warnIfUnknown(conclave: Conclave, resource: Resource): Promise<void> {
  const text = await describeIfUnknown(conclave, resource);
  if (text !== undefined) warn(text);
}

/** Warns if a config name may be meant for a settings tree, and never rejects. `usage` has `KEY` for the key. */
export async function warnIfSetting(conclave: Conclave, place: NameOrPath, usage: string): Promise<void> {
  if (typeof place !== 'string') return;
  const tree = await treeMeantBy(conclave, place).catch(() => undefined);
  if (tree === undefined) return;
  const key = `${configKey(conclave.namespace, tree)}/${place.slice(tree.length + 1) || 'SETTING'}`;
  warn(
    `this command uses config(${JSON.stringify(place)}), which is separate from settings(${JSON.stringify(tree)}). If you mean a setting, run: conclave config ${usage.replace('KEY', () => shellWord(key))}`,
  );
}

/** Returns the longest existing tree that `name` starts with. A new name with a slash may mean an empty tree. */
async function treeMeantBy(conclave: Conclave, name: string): Promise<string | undefined> {
  const keyOf = (each: string): string => configKey(conclave.namespace, each);
  const parents = [...name.matchAll(/(?<=.)\/(?=.)/g)].map(({ index }) => name.slice(0, index));
  for (const tree of [name, ...parents.toReversed()])
    if (!(await areEmpty(conclave, [prefix(`${keyOf(tree)}/`)]))) return tree;
  return parents.length > 0 && (await areEmpty(conclave, [keyOf(name)])) ? parents[0] : undefined;
}

/** Like `notFoundFailure`, for a job or schedule. It also reports if the whole queue is unknown. */
export async function notFoundInQueue(conclave: Conclave, name: string, nothing: string): Promise<Failure> {
  const text = await describeIfUnknown(conclave, { kind: 'queue', name });
  if (text === undefined) return notFoundFailure(conclave, nothing);
  return new Failure(exitStatus.missing, `${nothing}: ${text}`);
}

/** Appends the namespace and a similar name to a message about a resource. A raw path has neither. */
export async function withHints(
  conclave: Conclave,
  nothing: string,
  { place, siblings }: { readonly place: NameOrPath; readonly siblings: readonly string[] },
): Promise<string> {
  if (typeof place !== 'string') return nothing;
  return `${nothing} ${await namespaceHint(conclave)}${await similarNameHint(conclave, place, siblings)}`;
}

async function describeIfUnknown(conclave: Conclave, resource: Resource): Promise<string | undefined> {
  try {
    for (const { place, ranges, siblings, nothing } of lookupsOf(conclave.namespace, resource))
      if (await areEmpty(conclave, ranges))
        return await withHints(conclave, nothing, { place, siblings: [siblings] });
  } catch {
    // The command itself reports an invalid name or an outage.
  }
  return undefined;
}

async function areEmpty({ store }: Conclave, ranges: Lookup['ranges']): Promise<boolean> {
  for (const keys of ranges)
    if ((await store.get(keys, { limit: 1, keysOnly: true })).kvs.length > 0) return false;
  return true;
}

function lookupsOf(namespace: string, resource: Resource): readonly Lookup[] {
  if (resource.kind === 'queue') {
    const layout = new QueueLayout(namespace, resource.name);
    const { group } = resource;
    return [queueLookup(namespace, layout), ...(group === undefined ? [] : [groupLookup(layout, group)])];
  }
  const { kind, place } = resource;
  const lookup = (keys: string | KeyRange, noun: string, state: string): readonly Lookup[] => {
    const nothing = `${noun} ${JSON.stringify(nameOf(place))} ${state}`;
    return [{ place, ranges: [keys], siblings: `${namespace}/${kind}/`, nothing }];
  };
  switch (kind) {
    case 'semaphore':
      return lookup(
        prefix(waitQueuePrefix(namespace, kind, place)),
        kind,
        'was unused and had no stored limit',
      );
    case 'latch':
      return lookup(prefix(waitQueuePrefix(namespace, kind, place)), kind, 'has no arrivals');
    case 'gate':
      return lookup(gateKey(namespace, place), kind, 'is not closed');
    case 'config':
      return lookup(configKey(namespace, place), 'configuration value', 'not found');
  }
}

/** Pauses and limits do not count, because an earlier command with the same mistake may have stored them. */
function queueLookup(namespace: string, layout: QueueLayout): Lookup {
  const { name, title, groupLimits, controls } = layout;
  const endOf = ({ key, end = key }: KeyRange): Uint8Array => end;
  return {
    place: name,
    ranges: [
      prefix(layout.ready.floors),
      range(layout.prefix, groupLimits),
      range(endOf(prefix(groupLimits)), controls.key),
      range(endOf(controls), endOf(prefix(layout.prefix))),
    ],
    siblings: folderPrefix(namespace, 'queue'),
    nothing: `${title} has no jobs or workers`,
  };
}

/** Delayed, held and dead jobs do not count, because finding them takes a scan of all groups. */
function groupLookup(layout: QueueLayout, group: string): Lookup {
  const lanes = layout.group(group);
  return {
    place: group,
    ranges: [layout.slotsOf(group), lanes.floors, lanes.prefix, layout.limitsOf(group)].map((start) =>
      prefix(start),
    ),
    siblings: layout.groups,
    nothing: `group ${JSON.stringify(group)} of ${layout.title} has no ready or running jobs`,
  };
}
