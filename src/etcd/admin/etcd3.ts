// Re-exports the npm packages that administration needs. This module is loaded with `import()`, so it must
// not import any other module of this package: that could load a second copy.
export { noop } from 'cockatiel';
export { ConnectionPool } from 'etcd3/lib/connection-pool.js';
