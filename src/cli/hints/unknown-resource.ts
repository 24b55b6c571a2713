import { shellWord } from '../../base/format.js';
import { configKey, folderPrefix, gateKey, waitQueuePrefix } from '../../base/keys.js';
import { type Conclave, type KeyRange, type NameOrPath, prefix } from '../../index.js';
import { groupNames, hasActiveJobs, isGroupInUse, isQueueInUse } from '../../queue/read/index.js';
import { exitStatus, Failure } from '../failure.js';
import { nameOf, warn } from '../io/printing.js';
import { namespaceHint, notFoundFailure } from './other-namespaces.js';
import { maxKeys, namesUnder, similarNameHint } from './similar-names.js';

/** A resource that a command changes, and that is expected to exist already. */
export type Resource =
  | {
      readonly kind: 'queue';
      readonly name: string;
      readonly group?: string | undefined;
      /** Counts a group without jobs as unknown, even if it had jobs once, or has limits or a pause. */
      readonly needsJobs?: true;
    }
  | { readonly kind: 'semaphore' | 'latch' | 'gate' | 'config'; readonly place: NameOrPath };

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
    if (await hasKey(conclave, prefix(`${keyOf(tree)}/`))) return tree;
  return parents.length > 0 && !(await hasKey(conclave, keyOf(name))) ? parents[0] : undefined;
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
  return `${nothing} ${await namespaceHint(conclave)}${similarNameHint(place, await namesUnder(conclave, siblings))}`;
}

async function describeIfUnknown(conclave: Conclave, resource: Resource): Promise<string | undefined> {
  try {
    if (resource.kind === 'queue') return await describeUnknownQueue(conclave, resource);
    const { kind, place } = resource;
    const [keys, noun, state] = lookupOf(conclave.namespace, resource);
    if (await hasKey(conclave, keys)) return undefined;
    const siblings = [`${conclave.namespace}/${kind}/`];
    return await withHints(conclave, `${noun} ${JSON.stringify(nameOf(place))} ${state}`, {
      place,
      siblings,
    });
  } catch {
    return undefined; // the command itself reports an invalid name or an outage
  }
}

async function describeUnknownQueue(
  conclave: Conclave,
  { name, group, needsJobs }: Resource & { readonly kind: 'queue' },
): Promise<string | undefined> {
  const { store, namespace } = conclave;
  const queue = { namespace, name };
  const title = `queue ${JSON.stringify(name)}`;
  if (!(await isQueueInUse(store, queue)))
    return withHints(conclave, `${title} has no jobs or workers`, {
      place: name,
      siblings: [folderPrefix(namespace, 'queue')],
    });
  const isKnown = needsJobs ? hasActiveJobs : isGroupInUse;
  if (group === undefined || (await isKnown(store, queue, group))) return undefined;
  const similar = similarNameHint(group, await groupNames(store, queue, maxKeys).catch(() => []));
  return `group ${JSON.stringify(group)} of ${title} has no ready or running jobs ${await namespaceHint(conclave)}${similar}`;
}

async function hasKey({ store }: Conclave, keys: string | KeyRange): Promise<boolean> {
  return (await store.get(keys, { limit: 1, keysOnly: true })).kvs.length > 0;
}

/** Returns the keys of a resource, and the words that report their absence. */
function lookupOf(
  namespace: string,
  { kind, place }: Exclude<Resource, { readonly kind: 'queue' }>,
): readonly [keys: string | KeyRange, noun: string, state: string] {
  switch (kind) {
    case 'semaphore':
      return [prefix(waitQueuePrefix(namespace, kind, place)), kind, 'was unused and had no stored limit'];
    case 'latch':
      return [prefix(waitQueuePrefix(namespace, kind, place)), kind, 'has no arrivals'];
    case 'gate':
      return [gateKey(namespace, place), kind, 'is not closed'];
    case 'config':
      return [configKey(namespace, place), 'configuration value', 'not found'];
  }
}
