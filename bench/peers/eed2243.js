// The lock benchmark adapter for Conclave 0.1 build 2.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { unpack } from '../comparison/cache.js';
import { openWith } from './conclave-adapter.js';

const { connect } = createRequire(join(unpack('eed2243'), 'package.json'))('conclave');

export const open = (address, login) => openWith(connect, address, login);
