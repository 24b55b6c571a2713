import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, join } from 'node:path';
import { unpackRelease } from '../../../scripts/unpack-release.js';
import type * as main from '../../../src/index.js';
import type * as nodeCron from '../../../src/integrations/node-cron/index.js';
import type * as otel from '../../../src/integrations/otel/index.js';
import type * as outbox from '../../../src/integrations/outbox/index.js';
import type * as testing from '../../../src/testing/index.js';
import type * as ui from '../../../src/dashboard/ui/index.js';
import { manual } from '../documents.js';
import { root } from '../program.js';

/** The releases whose package is a fixture, oldest first. `stored.ts` lists the later ones. */
export const commits = ['493d73e', 'eed2243', '5411ad2', '26dedad', '6248ebd', '12a7474'] as const;

export const fixtures: string = join(root, 'test/support/fixtures/released');

interface Modules {
  readonly conclave: typeof main;
  readonly 'conclave/node-cron': typeof nodeCron;
  readonly 'conclave/otel': typeof otel;
  readonly 'conclave/outbox': typeof outbox;
  readonly 'conclave/testing': typeof testing;
  readonly 'conclave/ui': typeof ui;
}

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
  readonly devDependencies: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, string | { readonly types: string }>>;
}

/** A built version of Conclave. A program inside its folder imports it as `conclave`. */
export class Package {
  readonly folder: string;
  readonly dependencies: Manifest['dependencies'];
  readonly devDependencies: Manifest['devDependencies'];
  /** The declaration file of each entry point, by import specifier. */
  readonly entryPoints: ReadonlyMap<string, string>;

  constructor(folder: string) {
    const manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest;
    this.folder = folder;
    this.dependencies = manifest.dependencies;
    this.devDependencies = manifest.devDependencies;
    this.entryPoints = new Map(
      Object.entries(manifest.exports).flatMap(([path, target]) =>
        typeof target === 'string' ? [] : [[`conclave${path.slice(1)}`, join(folder, target.types)] as const],
      ),
    );
  }

  /** Loads an entry point, or a file relative to the folder, with Node's loader: vitest's would transform the whole package. */
  load<Specifier extends keyof Modules>(specifier: Specifier): Modules[Specifier];
  load(specifier: string): Readonly<Record<string, unknown>>;
  load(specifier: string): object {
    return createRequire(join(this.folder, 'package.json'))(specifier) as object;
  }
}

/** A released package, unpacked inside the project so that it finds its dependencies. */
export class Release extends Package {
  readonly commit: string;

  constructor(commit: string) {
    super(unpackRelease(root, commit));
    this.commit = commit;
  }

  /** Whether this is the given release or a later one. */
  isAtLeast(commit: string): boolean {
    const order: readonly string[] = commits;
    if (!order.includes(commit)) throw new RangeError(`${commit} is not a release`);
    return order.indexOf(this.commit) >= order.indexOf(commit);
  }

  /** Returns a page of its manual by file name, since the folders differ between releases. */
  page(name: string): string {
    const page = manual(this.folder).find(({ file }) => basename(file) === name);
    if (page === undefined) throw new RangeError(`the manual of ${this.commit} has no ${name}`);
    return page.text;
  }
}

export const current: Package = new Package(root);
export const releases: readonly Release[] = commits.map((commit) => new Release(commit));
export const oldest: Release = releases[0]!;

/** Rows for `it.each` and `describe.each`: the given release and all later ones. */
export function releasesSince(first: (typeof commits)[number] = commits[0]): [commit: string, Release][] {
  return releases.filter((each) => each.isAtLeast(first)).map((each) => [each.commit, each]);
}

/** Rows for the releases that lack a feature of the given release. */
export function releasesBefore(first: (typeof commits)[number]): [commit: string, Release][] {
  return releasesSince().filter(([, each]) => !each.isAtLeast(first));
}

/** Rows for the oldest and the latest release, which is all that `.ci/run` uses in the slowest tests. */
export function sampleOfReleases(): [commit: string, Release][] {
  return releasesSince().filter((_, index, all) => index === 0 || index === all.length - 1);
}

/** Loads a file from `dist` of the oldest release. */
export function releasedModule(path: string): unknown {
  return oldest.load(`./dist/${path}`);
}
