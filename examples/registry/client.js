// A client of the service. It keeps a list of the registered instances, and sends requests to them round-robin.
//
//   node examples/registry/client.js
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'conclave';
import { instance } from './service.js';

const conclave = await connect({
  endpoints: (process.env.CONCLAVE_ENDPOINTS ?? 'http://127.0.0.1:2379').split(','),
});

let instances = [];
const { stopping } = conclave;

// A single watch keeps the list up to date, so picking an instance needs no request to etcd.
async function watchInstances() {
  for await (const { members, joined, left } of conclave
    .group('web', { schema: instance })
    .watch({ signal: stopping })) {
    instances = members;
    for (const { id, value } of joined) console.log(`+ ${id} at ${value.host}:${value.port}`);
    for (const { id } of left) console.log(`- ${id}`);
  }
}

async function sendRequests() {
  for (let turn = 0; ; turn++) {
    await sleep(200, undefined, { signal: stopping });
    if (instances.length === 0) continue;
    const { id, value } = instances[turn % instances.length];
    // A crashed instance stays listed until its lease expires, so be prepared to try another instance.
    const body = await fetch(`http://${value.host}:${value.port}/`).then(
      (response) => response.text(),
      () => `${id} is unreachable\n`,
    );
    process.stdout.write(body);
  }
}

function ignoreShutdown(error) {
  if (!stopping.aborted) throw error;
}

const sending = sendRequests().catch(ignoreShutdown);
conclave.shutdownOnSignals({ onDrain: () => sending }); // A request in flight still gets its response.
await watchInstances().catch(ignoreShutdown);
