import { readFileSync } from 'node:fs';

/** Reads payments.csv (id, customer, amount). Amounts are converted to cents to avoid floating-point errors in sums. */
export function readPayments() {
  const text = readFileSync(new URL('payments.csv', import.meta.url), 'utf8');
  const [, ...lines] = text.trim().split('\n');
  return lines.map((line) => {
    const [id, customer, amount] = line.split(',');
    return { id, customer, cents: Math.round(Number(amount) * 100) };
  });
}

export function inEuros(cents) {
  return `${(cents / 100).toFixed(2)} EUR`;
}
