import { readdirSync } from 'node:fs';
import type { WorkloadContext, Workload } from '../workload/workload.js';

/** The additional operations available to a workload on a real cluster. */
export interface ClusterContext extends WorkloadContext {
  /** Passes a probe point of the workload, which a fault can target. */
  probe(name: string): void;
}

const folders = ['../workload', './loads'];

/**
 * Loads a workload by name. Its file is named after the workload, or after the part that follows the first
 * hyphen.
 *
 * @throws RangeError if there is no such workload
 */
export async function workloadNamed(name: string): Promise<Workload> {
  for (const folder of folders) {
    const found = await find(folder, name);
    if (found) return found;
  }
  throw new RangeError(`unknown workload '${name}'; expected one of ${(await names()).join(', ')}`);
}

async function find(folder: string, name: string): Promise<Workload | undefined> {
  for (const file of [name, name.slice(name.indexOf('-') + 1)]) {
    const workloads = Object.values(await modulesOf(`${folder}/${file}.ts`)).filter(isWorkload);
    const found = workloads.find((each) => each.name === name);
    if (found) return found;
  }
  return undefined;
}

async function names(): Promise<readonly string[]> {
  const files = folders.flatMap((folder) =>
    readdirSync(new URL(folder, import.meta.url))
      .filter((file) => !file.endsWith('.test.ts') && file.endsWith('.ts'))
      .map((file) => `${folder}/${file}`),
  );
  const modules = await Promise.all(files.map(modulesOf));
  return modules.flatMap((each) => Object.values(each).filter(isWorkload)).map(({ name }) => name);
}

async function modulesOf(path: string): Promise<object> {
  try {
    return (await import(path)) as object;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND') return {};
    throw error;
  }
}

function isWorkload(value: unknown): value is Workload {
  return typeof value === 'object' && value !== null && 'runRound' in value && 'check' in value;
}
