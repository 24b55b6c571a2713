const maxRemembered = 1_000;
const emitted = new Set<string>();

/** Emits a process warning of type `ConclaveWarning`, for a problem that no caller would learn of otherwise. */
export function emitWarning(message: string, detail?: string): void {
  process.emitWarning(message, { type: 'ConclaveWarning', ...(detail !== undefined && { detail }) });
}

/**
 * Warns once per process and key. Use it for a call that is accepted although it is probably a mistake.
 *
 * @param key identifies the mistake. It must not contain values that differ from call to call.
 */
export function warnOnce(message: string, key: string = message): void {
  if (emitted.has(key) || emitted.size >= maxRemembered) return;
  emitted.add(key);
  emitWarning(message);
}
