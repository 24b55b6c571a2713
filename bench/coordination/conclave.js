// The election and barrier adapter for Conclave. All candidates and parties of a process share one session.
import { connect } from 'conclave';

export async function open(address, ttlMs) {
  const conclave = await connect({ endpoints: [address], dialTimeoutMs: 20_000 });
  const session = await conclave.withSession({ ttlMs });
  return {
    campaign: (name) => session.election(name).campaign('leader'),
    enter: (name, parties) => session.doubleBarrier(name, { parties }).enter(),
    close: () => conclave.close(),
  };
}
