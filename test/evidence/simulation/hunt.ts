import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { SimulatedMutant } from '../mutants/mutant.js';
import { eachMutant, search } from './search.js';

const limitMs = 3_600_000;

export interface HuntOptions {
  readonly mutants: readonly SimulatedMutant[];
  /** The last seed to try. Full-size runs try a twentieth as many seeds. */
  readonly lastSeed: number;
  /**
   * The root of the checkout, with a trailing "/". The seeds that are found are written to its mutant files.
   *
   * @default the seeds are only printed
   */
  readonly root?: string | undefined;
}

/**
 * Finds and prints the first seed that kills each mutant, unless its recorded seed still does.
 *
 * @returns the number of mutants that no seed kills
 */
export async function hunt({ mutants, lastSeed, root }: HuntOptions): Promise<number> {
  let hidden = 0;
  await eachMutant(mutants, async (mutant) => {
    if (await isStillKilled(mutant)) return;
    const last = mutant.simulation.size === 'full' ? Math.ceil(lastSeed / 20) : lastSeed;
    const began = performance.now();
    const { seed, rule, what } = await search(mutant, { firstSeed: 1, lastSeed: last, limitMs });
    const found =
      seed === undefined ? `no seed of ${last}` : `seed ${seed}, ${rule}: ${what?.split('\n')[0]}`;
    console.log(`${mutant.name}: ${found} (${Math.round(performance.now() - began)} ms)`);
    if (seed === undefined || rule === undefined) hidden++;
    else if (root !== undefined) write(mutant, { seed, rule }, `${root}test/evidence/mutants/`);
  });
  return hidden;
}

async function isStillKilled(mutant: SimulatedMutant): Promise<boolean> {
  const { seed, rule } = mutant.simulation;
  return (await search(mutant, { firstSeed: seed, lastSeed: seed, limitMs, rule })).seed !== undefined;
}

function write(
  { name }: SimulatedMutant,
  { seed, rule }: { seed: number; rule: string },
  folder: string,
): void {
  for (const file of readdirSync(folder)) {
    const text = readFileSync(folder + file, 'utf8');
    const at = [`'${name}'`, `"${name}"`].map((quoted) => text.indexOf(`name: ${quoted}`));
    const start = Math.max(...at);
    if (start < 0) continue;
    const rest = text
      .slice(start)
      .replace(/\bseed: \d+/, `seed: ${seed}`)
      .replace(/\brule: '[^']*'/, `rule: '${rule}'`);
    writeFileSync(folder + file, text.slice(0, start) + rest);
  }
}
