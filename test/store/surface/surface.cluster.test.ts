import { describe } from 'vitest';

import { versionsForLongSuites, lacks, nameOf, selectVersions } from '../../support/rig/etcd-version.js';
import { etcdBackend, memoryBackend } from './backend.js';
import { surfaceContract } from './surface.contract.js';

for (const version of selectVersions(versionsForLongSuites))
  describe(`the client surface on ${nameOf(version)}`, () =>
    surfaceContract({ start: () => etcdBackend(version), isEtcd: true, lacks: lacks(version) }));

describe('the client surface on the in-memory engine', () =>
  surfaceContract({ start: memoryBackend, isEtcd: false }));
