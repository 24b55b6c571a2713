// Fails with instructions unless `etcd` and `etcdctl` are on the PATH or can be installed.
import { ensureEtcd } from './installed-etcd.js';

const missingEtcd = ensureEtcd();
if (missingEtcd !== undefined) {
  console.error(`This command needs a real etcd. ${missingEtcd}`);
  process.exitCode = 1;
}
