import { didYouMean } from '../../base/did-you-mean.js';

/**
 * The flags of etcdctl that have another name here. Each suggestion starts with that option. The most similar name
 * would mislead: `--cacert` is not `--cert`.
 */
const etcdctlFlags = new Map<string, string>(
  Object.entries({
    '--cacert': '--ca',
    '--insecure-skip-tls-verify': '--ca, to trust the CA of the servers',
    '--insecure-transport': '--endpoints, with http:// or https://',
    '--discovery-srv --discovery-srv-name -d': '--endpoints, with the address of each member',
    '--user': '--username, with the password in CONCLAVE_PASSWORD or --password-file',
    '--write-out -w': '--json',
    '--hex': '--json, which prints binary data as base64',
    '--order --sort-by': '--sort, as in --sort=-mod for descending order',
    '--range': '--end',
    '--listen -l': '--observe',
  }).flatMap(([flags, suggestion]) => flags.split(' ').map((flag) => [flag, suggestion] as const)),
);

/** Returns a suggestion to append to the message about an unknown option, or an empty string. */
export function suggestOption(typed: string, options: readonly string[]): string {
  const suggestion = etcdctlFlags.get(typed);
  if (suggestion === undefined) return typed.startsWith('--') ? didYouMean(typed, options) : '';
  return options.includes(suggestion.replace(/,.*/, '')) ? `. Did you mean ${suggestion}?` : '';
}
