import { onTestFinished, vi } from 'vitest';

/** Collects the process warnings of the current test instead of printing them. */
export function collectWarnings(): readonly string[] {
  const warnings: string[] = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}
