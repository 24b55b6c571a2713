import { checkName, checkNamespace, encodeName } from '../../base/keys.js';
import { checkChoice, checkOptions } from '../../base/wait.js';
import type { ProcessId, QueueRequest, ResourceId, ResourceKind, ViewRequest } from './views.js';

interface Shape {
  /** The fields besides `view`. */
  readonly fields: readonly string[];
  /** The allowed values of `thing.kind`. */
  readonly kinds?: readonly ResourceKind[];
}

const jobFilters = ['state', 'errorGroup', 'group', 'type', 'search', 'recent'];
const list: Shape = { fields: ['namespace', 'search', 'after'] };
const locks: Shape = { fields: [...list.fields, 'sort'] };
const shapes: Readonly<Record<ViewRequest['view'], Shape>> = {
  home: { fields: ['namespace', 'search', 'history'] },
  locks,
  elections: locks,
  queues: list,
  groups: list,
  gates: list,
  barriers: list,
  rateLimiters: list,
  processes: list,
  line: { fields: ['thing'], kinds: ['mutex', 'rwLock', 'semaphore', 'election'] },
  queue: { fields: ['thing', 'after', 'order', 'isStopped', 'history', ...jobFilters], kinds: ['queue'] },
  job: { fields: ['thing', 'id'], kinds: ['queue'] },
  group: { fields: ['thing'], kinds: ['group'] },
  barrier: { fields: ['thing'], kinds: ['cyclicBarrier', 'doubleBarrier', 'latch'] },
  rateLimiter: { fields: ['thing'], kinds: ['rateLimiter'] },
  process: { fields: ['process'] },
};

const choices = {
  state: ['ready', 'grouped', 'delayed', 'held', 'running', 'dead', 'completed', 'auto', 'all', 'recent'],
  order: ['newest'],
  history: [true, false],
  isStopped: [true, false],
  recent: ['all', 'completed', 'dead', 'cancelled'],
} satisfies { readonly [Name in keyof QueueRequest]?: readonly QueueRequest[Name][] };

/** Validates a request, which may be arbitrary JSON. @throws TypeError, RangeError */
export function checkViewRequest(request: ViewRequest): void {
  const fields = (request as Readonly<Record<string, unknown>> | null) ?? {};
  const { view } = fields;
  if (typeof view !== 'string' || !Object.hasOwn(shapes, view))
    throw new RangeError(`view must be one of ${Object.keys(shapes).join(', ')}`);
  const shape = shapes[request.view];
  checkOptions(request, ['view', ...shape.fields], `the ${view} view`);
  for (const name of ['search', 'type', 'after', 'errorGroup'])
    if (fields[name] !== undefined && typeof fields[name] !== 'string')
      throw new TypeError(`${name} must be a string`);
  if (fields['namespace'] !== undefined) checkNamespace(fields['namespace'] as string);
  if (fields['group'] !== undefined) checkName(fields['group'] as string, 'group');
  for (const [name, allowed] of Object.entries(choices))
    if (fields[name] !== undefined) checkChoice(fields[name], allowed, name);
  const isSearch = (fields['type'] ?? fields['search']) !== undefined;
  if (fields['recent'] !== undefined && (isSearch || fields['group'] !== undefined))
    throw new RangeError('recent cannot be combined with group, type or search');
  if ((fields['state'] === 'all' || fields['state'] === 'recent') && !isSearch)
    throw new RangeError(`state "${fields['state']}" requires search or type`);
  if (fields['state'] === 'completed' && isSearch)
    throw new RangeError(
      'cannot search completed jobs, because their values are not retained. Use state "recent"',
    );
  if (fields['sort'] !== undefined) checkChoice(fields['sort'], ['held'], 'sort');
  if (shape.kinds) checkResource(fields['thing'], shape.kinds);
  if (request.view === 'job') checkJobId(request.id);
  if (request.view === 'process') checkProcess(request.process);
}

function checkResource(value: unknown, kinds: readonly ResourceKind[]): void {
  if (typeof value !== 'object' || value === null)
    throw new TypeError('thing must be { namespace, kind, name }');
  const { namespace, kind, name } = value as ResourceId;
  checkNamespace(namespace);
  encodeName(name);
  if (!kinds.includes(kind)) throw new RangeError(`thing.kind must be ${kinds.join(' or ')}`);
}

function checkJobId(id: unknown): void {
  if (typeof id !== 'string') throw new TypeError('id must be a string');
  encodeName(id);
}

function checkProcess(value: unknown): void {
  const { name, host, pid } = (value ?? {}) as Partial<Record<keyof ProcessId, unknown>>;
  if (typeof name !== 'string' || typeof host !== 'string' || typeof pid !== 'number')
    throw new TypeError('process must be { name, host, pid }, with a numeric pid');
}
