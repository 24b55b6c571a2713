import type { Facts } from './record.js';

/** Returns a recorded field as a string, or '' if it is missing. */
export function textOf(facts: Facts, name: string): string {
  const value = facts[name];
  return typeof value === 'string' || typeof value === 'number' ? String(value) : '';
}

/** Returns a recorded field as a number, or NaN if it is missing. */
export function numberOf(facts: Facts, name: string): number {
  const value = facts[name];
  return typeof value === 'number' ? value : NaN;
}

/** Parses a stored JSON object. Returns an empty object for any other value. */
export function parseFacts(value: string): Facts {
  try {
    const parsed: unknown = JSON.parse(value);
    return typeof parsed === 'object' && parsed !== null ? (parsed as Facts) : {};
  } catch {
    return {};
  }
}
