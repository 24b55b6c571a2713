// Put: the response has a header with the revision. It includes the previous value only if you pass `prevKv`.
import { connect, toText } from 'conclave';
import { headerText, target } from './target.js';

const conclave = await connect(target);
const { store } = conclave;
try {
  const first = await store.put('/test/key1', 'Hello etcd!');
  console.log(`PutResponse: ${headerText(first.header)} prev_kv:${first.prevKv}`);

  await store.put('/test/key2', 'Hello World!');
  await store.put('/testspam', 'spam'); // Matches the prefix /test, but not /test/.

  const again = await store.put('/test/key1', 'Hello etcd!', { prevKv: true });
  console.log(`PutResponse: ${headerText(again.header)} prev_kv:"${toText(again.prevKv.value)}"`);
} finally {
  await conclave.close();
}
