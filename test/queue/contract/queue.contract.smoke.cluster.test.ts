import { describe } from 'vitest';
import { etcdBackend } from '../../store/backends.js';
import { queueContract } from './queue.contract.js';

describe('a job queue on etcd', () => queueContract(etcdBackend));
