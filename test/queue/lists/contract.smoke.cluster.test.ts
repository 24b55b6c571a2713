import { describe } from 'vitest';
import { etcdBackend } from '../../store/backends.js';
import { queueContract } from '../contract/queue.contract.js';

describe('a job queue in format 2 on etcd', () => queueContract(etcdBackend));
