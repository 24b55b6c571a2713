// Several clients transfer money between accounts concurrently. A transfer reads two accounts and updates both or neither.
// An audit reads all accounts at one revision, so it always finds the same total.
//
// If the response to a transfer is lost, `conclave.atomically` finds out whether it was applied, and never applies it twice.
//
//   node examples/transactions/transfer.js
//
// Uses the etcd at CONCLAVE_ENDPOINTS, or the in-memory engine if that variable is not set.
import { atomically, connect, prefix, toText } from 'conclave';

const target = process.env.CONCLAVE_ENDPOINTS ?? 'memory:bank';
const clients = await Promise.all([1, 2, 3].map(() => connect(target)));
const [{ store, namespace }] = clients;
const bank = `${namespace}/app:bank/`;
const accounts = ['anna', 'ben', 'cleo', 'dora'].map((name) => bank + name);
for (const account of accounts) await store.put(account, '100');

async function transfer(client, from, to, amount) {
  return client.atomically(async (txn) => {
    // Concurrent reads share one round trip.
    const [fromBalance, toBalance] = (await Promise.all([txn.getText(from), txn.getText(to)])).map(Number);
    if (fromBalance < amount) return 'declined';
    txn.put(from, String(fromBalance - amount));
    txn.put(to, String(toBalance + amount));
    return 'completed';
  });
}

async function audit(client) {
  return atomically(client.store, async (txn) => {
    const balances = (await txn.getAll(prefix(bank))).map(({ value }) => Number(toText(value)));
    return { sum: balances.reduce((a, b) => a + b), isAnyNegative: balances.some((each) => each < 0) };
  });
}

const results = { completed: 0, declined: 0 };
const audits = [];
await Promise.all(
  clients.map(async (client, index) => {
    for (let i = 0; i < 20; i++) {
      const [from, to] = [accounts[(index + i) % 4], accounts[i % 2]];
      if (from !== to) results[await transfer(client, from, to, 60 + index)]++;
      audits.push(await audit(client));
    }
  }),
);

const isConsistent = audits.every(({ sum, isAnyNegative }) => sum === 400 && !isAnyNegative);
console.log(`transfers: ${results.completed} completed, ${results.declined} declined`);
console.log(
  `audits:    ${audits.length}, ${isConsistent ? 'all with a total of 400 and no negative balance' : 'FAILED'}`,
);

await store.remove(prefix(bank));
await Promise.all(clients.map((client) => client.close()));
