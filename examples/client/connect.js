// Connect: pass a list of endpoints and a timeout for the first connection. `connect` resolves when etcd responds, and
// rejects if the timeout elapses first. After that, the client reconnects automatically.
import { connect } from 'conclave';
import { target } from './target.js';

const endpoints = target.split(',');
const conclave = await connect({ endpoints, dialTimeoutMs: 5_000 });
console.log(`connected to ${conclave.store.endpoint} (endpoints: ${conclave.store.endpoints.length})`);
await conclave.close();

const unreachable = ['http://127.0.0.1:1', 'http://127.0.0.1:2'];
try {
  await connect({ endpoints: unreachable, dialTimeoutMs: 500 });
} catch (error) {
  console.log(`err: ${error.name}: ${error.message}`);
}
