import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { allDocuments, manual } from '../documents.js';
import { deadLinks } from '../links.js';
import { root } from '../program.js';
import { releasesSince } from './released.js';

// Earlier manuals had other folders. Each package contains its own manual.
it.each(releasesSince('26dedad'))(
  'the links between the pages of %s work in the current manual',
  (_, release) => {
    const dead = deadLinks(manual(release.folder), (path) => existsSync(join(root, path)), allDocuments());

    expect(dead.filter((link) => !link.includes(': #'))).toEqual([]);
  },
);
