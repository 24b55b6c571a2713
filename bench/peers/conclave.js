// The lock benchmark adapter for Conclave.
import { connect } from 'conclave';

async function within(acquiring, work) {
  const hold = await acquiring;
  await work();
  await hold.release();
}

export async function open(address) {
  const conclave = await connect({ endpoints: [address], dialTimeoutMs: 20_000 });
  const openSession = async () => {
    const session = await conclave.withSession();
    return {
      lock: (name, work) => within(session.mutex(name).acquire(), work),
      semaphore: (name, work, limit) => within(session.semaphore(name, { limit }).acquire(), work),
      election: (name, work) => within(session.election(name).campaign('leader'), work),
    };
  };
  return { openSession, close: () => conclave.close() };
}
