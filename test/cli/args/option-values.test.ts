import { expect, it } from 'vitest';
import { parseDuration, parseTime, parseTimeout } from '../../../src/cli/args/option-values.js';
import { mentioning } from '../../support/mentioning.js';

it.each([
  ['0', 0],
  ['500ms', 500],
  ['15s', 15_000],
  ['1.5s', 1_500],
  ['2m', 120_000],
  ['1h', 3_600_000],
  ['0s', 0],
  ['1m30s', 90_000],
  ['1h 30min', 5_400_000],
  ['15 s', 15_000],
  ['15S', 15_000],
  ['1d', 86_400_000],
  ['2 hours', 7_200_000],
  ['250MS', 250],
  ['0.07s', 70],
])('%s is %d ms', (text, ms) => {
  expect(parseDuration(text, '--ttl')).toBe(ms);
});

it.each(['15', '1.5'])('rejects %s because it has no unit', (text) => {
  expect(() => parseDuration(text, '--ttl')).toThrow(mentioning('--ttl', `${text}s`, `${text}ms`));
});

it.each(['', 's', '-1s', '1s30', '1w', '1,5s', '1mss', 'Infinity', '1e3s', '0x10s'])(
  'rejects %j as a duration',
  (text) => {
    expect(() => parseDuration(text, '--timeout')).toThrow(mentioning('--timeout', JSON.stringify(text)));
  },
);

it('rejects 0.5ms because the resolution is 1 ms', () => {
  expect(() => parseDuration('0.5ms', '--timeout')).toThrow(mentioning('--timeout', '"0.5ms"'));
});

it('accepts 30d as a duration but not as a deadline, because it exceeds the timer range', () => {
  expect(parseDuration('30d', '--delay')).toBe(2_592_000_000);
  expect(() => parseTimeout('30d', '--deadline')).toThrow(mentioning('--deadline', 24, '"30d"'));
});

it.each([
  ['2030-01-31T09:00Z', '2030-01-31T09:00:00.000Z'],
  ['2030-01-31T10:00:30+0100', '2030-01-31T09:00:30.000Z'],
  ['2030-01-31T24:00Z', '2030-02-01T00:00:00.000Z'],
  ['2030-01-31T09:00:00.1234567891-01:00', '2030-01-31T10:00:00.123Z'],
  ['2030-01-31T10:00[Europe/Berlin]', '2030-01-31T09:00:00.000Z'],
])('reads the time %s', (text, expected) => {
  expect(parseTime(text, '--until').toISOString()).toBe(expected);
});

it('reads what an Instant or a ZonedDateTime prints', () => {
  const instant = Temporal.Instant.from('2030-10-27T01:30:00.123456789Z'); // the second 02:30 in Berlin
  const zoned = instant.toZonedDateTimeISO('Europe/Berlin');

  for (const time of [instant, zoned, zoned.withTimeZone('UTC'), zoned.withTimeZone('-03:30')])
    expect(parseTime(String(time), '--until').getTime()).toBe(instant.epochMilliseconds);
});

it.each([
  '2030-01-31T10:00:00',
  '2030-01-31T10:00:00[u-ca=hebrew]',
  '2030-01-31T10:00+02:00[Europe/Berlin]',
  '2030-01-31T10:00+01:00[Europe/Atlantis]',
  '2030-10-27T02:30[Europe/Berlin]',
  '2030-02-30T10:00[Europe/Berlin]',
])('rejects the time %s', (text) => {
  expect(() => parseTime(text, '--until')).toThrow(mentioning('--until', 'zone', text));
});
