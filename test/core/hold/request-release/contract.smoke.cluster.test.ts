import { describe } from 'vitest';

import { etcdBackend } from '../../../store/backends.js';
import { requestReleaseContract } from './contract.js';

describe('requestRelease and forceRelease on etcd', () => requestReleaseContract(etcdBackend));
