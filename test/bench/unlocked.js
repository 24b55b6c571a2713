// A benchmark peer whose lock provides no mutual exclusion.
const session = { lock: (name, work) => work() };

export function open() {
  return { openSession: () => session, close() {} };
}
