// The builds of Conclave that the benchmarks compare: this one, and the built checkout that BENCH_CHECKOUT names.
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

const root = join(import.meta.dirname, '../..');
const checkout = process.env.BENCH_CHECKOUT;

/** By their name in `--peers`. @type {Record<string, { title: string, folder: string }>} */
export const builds = {
  conclave: { title: 'Conclave', folder: root },
  ...(checkout && { checkout: { title: 'Checkout', folder: resolve(root, checkout) } }),
};

if (checkout && !existsSync(join(builds.checkout.folder, 'dist/index.js')))
  throw new Error(`BENCH_CHECKOUT: ${builds.checkout.folder} is not a built checkout; run npm ci in it`);

/** The goal of a scenario in which the checkout takes part. @type {import('./goals.js').Target} */
export const noRegression = { over: 'checkout', atLeast: 1 };

/** Returns the entry of the checkout in a table of peers, or no entry if there is no checkout. */
export function checkoutPeer(peer) {
  return builds.checkout && { checkout: { title: builds.checkout.title, ...peer } };
}

/** @param {string} name a key of `builds` */
export function loadConclave(name) {
  if (!Object.hasOwn(builds, name))
    throw new RangeError(`unknown build "${name}"; expected conclave, or checkout with BENCH_CHECKOUT set`);
  return createRequire(join(builds[name].folder, 'package.json'))('conclave');
}
