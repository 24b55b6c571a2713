// A benchmark peer that elects every candidate, and whose barrier never waits.
export function open() {
  return { campaign: () => ({ resign() {} }), enter: () => ({ leave() {} }), close() {} };
}
