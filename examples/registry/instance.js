// An instance of a service. It serves HTTP and registers its address. You can run several instances, on any machines.
//
//   node examples/registry/instance.js web-1 8081
//
// On SIGINT or SIGTERM, it deregisters immediately. If it crashes, it is removed when its lease expires. After a long
// disconnection from etcd, it registers again automatically.
import { createServer } from 'node:http';
import { once } from 'node:events';
import { connect } from 'conclave';
import { instance } from './service.js';

const [id = `web-${process.pid}`, port = '0'] = process.argv.slice(2);
const conclave = await connect({
  endpoints: (process.env.CONCLAVE_ENDPOINTS ?? 'http://127.0.0.1:2379').split(','),
  sessionTtlMs: 3_000, // A crashed instance can stay listed for at least this long.
  holder: id,
});

const server = createServer((_, response) => response.end(`hello from ${id}\n`));
server.listen(Number(port), '127.0.0.1');
await once(server, 'listening');

const web = conclave.group('web', { schema: instance });
const membership = await web.join({ host: '127.0.0.1', port: server.address().port, zone: 'a' }, { id });

membership.signal.addEventListener('abort', () => {
  console.error(`${id} is no longer registered: ${membership.signal.reason}`);
  process.exitCode = 1;
  server.close();
});

conclave.shutdownOnSignals({
  onDrain: async () => {
    await membership.leave(); // Clients stop sending new requests.
    return server.close(); // Requests in flight still get a response.
  },
});
console.log(`${id} is registered and listening on port ${server.address().port}`);
