import type { FailedAttempt } from '../model/attempts.js';

/** Formats the code, causes and stack frames of a failed attempt as lines, for the CLI and the dashboard. */
export function detailsOf({ code, causes = [], stack }: FailedAttempt): readonly string[] {
  return [
    ...(code === undefined ? [] : [`code: ${code}`]),
    ...causes.map(
      (cause) => `caused by: ${cause.error}${cause.code === undefined ? '' : ` (${cause.code})`}`,
    ),
    ...(stack?.split('\n').map((frame) => frame.trim()) ?? []),
  ];
}
