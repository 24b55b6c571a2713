import type { Plan } from './plan.js';

/**
 * Reduces a failing plan to a minimal list of faults, from which no fault can be removed (ddmin; Zeller and
 * Hildebrandt, "Simplifying and isolating failure-inducing input", 2002). It then drops the features of the
 * configuration that the failure does not need.
 *
 * @param fails runs a plan, and returns whether it fails
 */
export async function shrink(plan: Plan, fails: (plan: Plan) => Promise<boolean>): Promise<Plan> {
  let { faults } = plan;
  let parts = 2;
  while (faults.length > 0) {
    const size = Math.ceil(faults.length / parts);
    const smaller = await findAsync(complements(faults, size), (some) => fails({ ...plan, faults: some }));
    if (smaller) {
      faults = smaller;
      parts = Math.max(2, parts - 1);
    } else if (size === 1) break;
    else parts = Math.min(faults.length, 2 * parts);
  }
  return withFewestFeatures({ ...plan, faults }, fails);
}

async function withFewestFeatures(plan: Plan, fails: (plan: Plan) => Promise<boolean>): Promise<Plan> {
  let small = plan;
  for (const feature of Object.keys(plan.configuration ?? {})) {
    // A resend breaks a client that does not expect it.
    if (feature === 'isBehindEnvoy' && plan.faults.some((fault) => fault.do === 'resend')) continue;
    const others = Object.entries(small.configuration ?? {}).filter(([name]) => name !== feature);
    const smaller = { ...small, configuration: Object.fromEntries(others) };
    if (await fails(smaller)) small = smaller;
  }
  return small;
}

/** Splits the list into chunks of `size` elements, and yields the list without each chunk in turn. */
function* complements<T>(list: readonly T[], size: number): Generator<readonly T[]> {
  for (let start = 0; start < list.length; start += size)
    yield [...list.slice(0, start), ...list.slice(start + size)];
}

async function findAsync<T>(
  all: Iterable<T>,
  predicate: (each: T) => Promise<boolean>,
): Promise<T | undefined> {
  for (const each of all) if (await predicate(each)) return each;
  return undefined;
}
