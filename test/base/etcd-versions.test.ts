import { expect, it } from 'vitest';
import { isAtLeast } from '../../src/base/etcd-versions.js';

const releases = { 4: 25, 5: 8 };

it.each(['3.4.25', '3.4.100', '3.5.8', '3.6.0', '3.7.0-alpha.0', '4.0.0'])(
  '%s is at least 3.4.25 or 3.5.8',
  (version) => expect(isAtLeast(version, releases)).toBe(true),
);

it.each(['2.9.99', '3.3.99', '3.4.24', '3.5.7', '3.5.8-rc.0', '', 'unknown'])(
  '"%s" is not known to be at least 3.4.25 or 3.5.8',
  (version) => expect(isAtLeast(version, releases)).toBe(false),
);
