import { checkNamespace, encodeName } from '../base/keys.js';
import { checkOptions } from '../base/wait.js';
import { checkKind } from '../line/line-kinds.js';
import type { JobView, ResourceId, ViewRequest } from './views.js';

const lists = ['locks', 'elections', 'queues', 'groups', 'gates'];
const details = ['line', 'queue', 'group'];
const states: readonly JobView['state'][] = ['ready', 'grouped', 'delayed', 'held', 'running', 'dead'];

/** A request may come from anywhere, as JSON. @throws TypeError, RangeError for one that means nothing */
export function checkRequest(request: ViewRequest): void {
  const { view } = (request as { readonly view?: unknown } | null) ?? {};
  if (view === 'home') checkList(request, ['view', 'namespace', 'search']);
  else if (lists.includes(view as string)) checkList(request, ['view', 'namespace', 'search', 'after']);
  else if (details.includes(view as string))
    checkDetails(request as Extract<ViewRequest, { thing: ResourceId }>);
  else throw new RangeError(`view must be one of home, ${[...lists, ...details].join(', ')}`);
}

function checkList(request: object, known: readonly string[]): void {
  checkOptions(request, known, 'a list');
  const { namespace, search, after } = request as Readonly<Record<string, unknown>>;
  if (namespace !== undefined) checkNamespace(namespace as string);
  checkText(search, 'search');
  checkText(after, 'after');
}

function checkDetails(request: Extract<ViewRequest, { thing: ResourceId }>): void {
  checkOptions(
    request,
    ['view', 'thing', ...(request.view === 'queue' ? ['state', 'after'] : [])],
    request.view,
  );
  const thing = request.thing as ResourceId | null | undefined;
  if (typeof thing !== 'object' || thing === null)
    throw new TypeError('thing must be { namespace, kind, name }');
  checkNamespace(thing.namespace);
  encodeName(thing.name);
  if (request.view === 'line') checkKind(thing.kind as Parameters<typeof checkKind>[0]);
  else if (thing.kind !== request.view) throw new RangeError(`thing.kind must be ${request.view}`);
  if (request.view !== 'queue') return;
  checkText(request.after, 'after');
  if (request.state !== undefined && !states.includes(request.state))
    throw new RangeError(`state must be one of ${states.join(', ')}`);
}

function checkText(value: unknown, what: string): void {
  if (value !== undefined && typeof value !== 'string') throw new TypeError(`${what} must be a string`);
}
