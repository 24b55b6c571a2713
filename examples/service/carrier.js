// A stand-in for the carrier's API, to try server.js locally. It prints the requests that have an effect.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const delivered = [];

async function respond(request) {
  const { id } = await json(request);
  if (request.url === '/deliveries')
    return { orders: delivered.slice(Number(id)), next: `${delivered.length}` };
  console.log(request.url, id);
  await sleep(1_000); // Long enough to interrupt a replica in the middle of a request.
  if (request.url === '/accounts') return { account: `account-${id}` };
  if (request.url === '/notifications') return { message: `message-${id}` };
  if (request.url !== '/parcels') return {};
  delivered.push(id);
  return { parcel: `parcel-${id}` };
}

const server = createServer((request, response) => {
  respond(request).then(
    (result) => response.end(JSON.stringify(result)),
    () => response.writeHead(400).end(),
  );
});
server.listen(Number(process.env.PORT ?? 9000), '127.0.0.1', () => {
  console.log(`listening on port ${server.address().port}`);
});
