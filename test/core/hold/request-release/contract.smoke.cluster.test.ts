import { describe } from 'vitest';

import { etcdBackend } from '../../../store/backends.js';
import { askingContract } from './contract.js';

describe('requestRelease and forceRelease on etcd', () => askingContract(etcdBackend));
