// Keep-alive: renew a lease once, then repeatedly, so that it outlives its TTL. The loop throws when the lease can no longer
// be renewed. Here the lease is revoked after five renewals, which also deletes its key.
import { connect } from 'conclave';
import { target } from './target.js';

const conclave = await connect(target);
const { store } = conclave;
const busy = setInterval(() => {}, 1_000); // Unlike a connection, the in-memory engine does not keep Node running.
try {
  const { id, ttlSeconds } = await store.lease.grant({ ttlSeconds: 2 });
  await store.put('/test/kept', 'alive', { lease: id });

  const once = await store.lease.keepAliveOnce(id);
  console.log(`renewed once: ${once.ttlSeconds} s`);

  let renewals = 0;
  for await (const renewal of store.lease.keepAlive(id, { ttlSeconds })) {
    console.log(`renewed: ${renewal.ttlSeconds} s, ${(await store.get('/test/kept')).count} key`);
    if (++renewals === 5) await store.lease.revoke(id);
  }
} catch (error) {
  console.log(`err: ${error.name}: ${error.message}`);
  console.log(`${(await store.get('/test/kept')).count} keys`);
} finally {
  clearInterval(busy);
  await conclave.close();
}
