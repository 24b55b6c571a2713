import type { Random } from '../../../../src/testing/random.js';
import type { Rig } from '../rig/rig.js';
import { diskNemeses } from './disk.js';
import { maintenanceNemeses } from './maintenance.js';
import { skipReasonOf, type Nemesis } from './nemesis.js';
import { networkNemeses } from './network.js';
import { processNemeses } from './processes.js';
import { pick } from './targets.js';

/** All faults except the targeted ones in targeted.ts. */
export const nemeses: readonly Nemesis[] = [
  ...networkNemeses,
  ...processNemeses,
  ...diskNemeses,
  ...maintenanceNemeses,
];

/** @throws RangeError if no fault has this name */
export function nemesisNamed(name: string): Nemesis {
  const found = nemeses.find((each) => each.name === name);
  if (!found) throw new RangeError(`unknown nemesis '${name}'`);
  return found;
}

/** Returns the faults that this rig supports. */
export function possibleNemeses(rig: Rig): readonly Nemesis[] {
  return nemeses.filter((each) => skipReasonOf(each, rig) === undefined);
}

/** Picks a random fault from `among` that this rig supports. */
export function drawNemesis(rig: Rig, random: Random, among: readonly Nemesis[] = nemeses): Nemesis {
  return pick(
    random,
    among.filter((each) => skipReasonOf(each, rig) === undefined),
  );
}
