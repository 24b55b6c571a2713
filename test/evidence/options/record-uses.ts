import { pathToFileURL } from 'node:url';
import { root } from '../../project/program.js';
import { grouped } from '../workload/grouped.js';
import type { PublicOption } from './public-options.js';

type Method = (this: unknown, ...args: unknown[]) => unknown;
type Classes = Record<string, { readonly prototype: Record<string, Method> }>;

/** Collects the options that tests pass to public methods, until it is disposed. */
export interface Uses extends Disposable {
  readonly names: ReadonlySet<string>;
}

export async function recordUses(options: readonly PublicOption[]): Promise<Uses> {
  const names = new Set<string>();
  const restores: (() => void)[] = [];
  for (const own of grouped(options, ({ className, method }) => `${className}.${method}`).values()) {
    const { module, className, method } = own[0]!;
    const { href } = pathToFileURL(`${root}/.modules/${module}`);
    const { prototype } = ((await import(href)) as Classes)[className]!;
    const original = prototype[method]!;
    prototype[method] = function recording(...args) {
      const fresh = own.filter((option) => !names.has(option.name) && isPassed(option, args));
      if (fresh.length > 0 && isCalledByTest(recording)) for (const { name } of fresh) names.add(name);
      return original.apply(this, args);
    };
    restores.push(() => (prototype[method] = original));
  }
  return { names, [Symbol.dispose]: () => restores.forEach((restore) => restore()) };
}

function isPassed({ path: [index, ...properties], choice }: PublicOption, args: readonly unknown[]): boolean {
  let values = [args[index as number]];
  for (const property of properties)
    values = values
      .flat()
      .map((each): unknown => (each instanceof Object ? Reflect.get(each, property) : undefined));
  return values.some((value) => (choice === undefined ? value !== undefined : String(value) === choice));
}

/** The library calls its own public methods, as `lead` calls `campaign`, but no checker knows those options. */
function isCalledByTest(method: Method): boolean {
  const trace = { stack: '' };
  Error.captureStackTrace(trace, method);
  const caller = trace.stack
    .split('\n')
    .slice(1)
    .find((frame) => !frame.includes('bound-method'));
  return caller?.includes('/test/evidence/') ?? false;
}
