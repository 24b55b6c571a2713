import { expect, it } from 'vitest';
import { checkOptions } from '../../src/base/wait.js';

const known = ['id', 'delayMs', 'timeZone', 'timeoutMs', 'sessionTtlMs', 'attempts', 'signal', 'concurrency'];

it.each([
  ['timezone', 'timeZone'],
  ['ID', 'id'],
  ['delay', 'delayMs'],
  ['timeout', 'timeoutMs'],
  ['timeout_ms', 'timeoutMs'],
  ['timeoutSeconds', 'timeoutMs'],
  ['timout', 'timeoutMs'],
  ['singal', 'signal'],
  ['concurency', 'concurrency'],
  ['jobId', 'id'],
  ['tz', 'timeZone'],
  ['ttl', 'sessionTtlMs'],
  ['maxRetries', 'attempts'],
])('suggests for the option %s the option %s', (typed, suggestion) => {
  expect(() => checkOptions({ [typed]: 1 }, known, 'call')).toThrow(`Did you mean ${suggestion}?`);
});

it.each(['color', 'x', 'constructor', 'prefix'])('suggests nothing for %s', (typed) => {
  expect(() => checkOptions({ [typed]: 1 }, known, 'call')).toThrow(/concurrency$/);
});

it.each([
  ['removeOnComplete', 'keepMs, or keepRecent for a number of jobs'],
  ['removeOnFail', 'keepDeadMs, or keepRecent for a number of jobs'],
  ['retention', 'keepMs'],
])('suggests for the queue option %s: %s', (typed, suggestion) => {
  const options = ['keepMs', 'keepDeadMs', 'keepRecent'];
  expect(() => checkOptions({ [typed]: 1 }, options, 'call')).toThrow(`Did you mean ${suggestion}?`);
});
