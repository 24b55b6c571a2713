import { describe } from 'vitest';

import { etcdBackend } from '../backends.js';
import { groupCommitContract } from './group-commit.contract.js';

describe('group commit on etcd', () => groupCommitContract(etcdBackend, 40));
