// The npm packages that administration needs. This module is loaded with `import()`, so it must import no other module of
// this package: it could get a second copy.
export { noop } from 'cockatiel';
export { ConnectionPool } from 'etcd3/lib/connection-pool.js';
