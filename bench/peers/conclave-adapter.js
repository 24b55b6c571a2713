// The lock benchmark adapter for any version of Conclave.
import { readFileSync } from 'node:fs';

async function withLock(acquiring, work) {
  const hold = await acquiring;
  await work();
  await hold.release();
}

/** Returns the options for `connect`. @param {import('./worker.js').Login} login */
export function optionsFor(address, { tlsFiles, ...user }) {
  const options = { endpoints: address.split(','), dialTimeoutMs: 20_000, ...user };
  if (tlsFiles === undefined) return options;
  const [ca, cert, key] = [tlsFiles.ca, tlsFiles.cert, tlsFiles.key].map((path) => readFileSync(path));
  return { ...options, tls: { ca, cert, key } };
}

export async function openWith(connect, address, login) {
  const conclave = await connect(optionsFor(address, login));
  let sessions = 0;
  const openSession = async () => {
    // An application normally uses the client's own session.
    const session = sessions++ === 0 ? conclave : await conclave.withSession();
    return {
      lock: (name, work) => withLock(session.mutex(name).acquire(), work),
      run: (name, work) => session.mutex(name).run(work),
      semaphore: (name, work, { permits: limit }) =>
        withLock(session.semaphore(name, { limit }).acquire(), work),
      election: (name, work) => withLock(session.election(name).campaign('leader'), work),
    };
  };
  return { openSession, close: () => conclave.close() };
}
