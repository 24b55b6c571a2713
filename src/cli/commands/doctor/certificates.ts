import { durationText } from '../../../base/format.js';
import type { Certificate } from '../../certificates.js';
import { type CheckResult, ok, problem, warning } from './finding.js';

const noticeMs = 30 * 86_400_000;
/** Short-lived certificates are renewed automatically, usually when a third of their lifetime remains. */
const noticeShare = 1 / 4;

const advice = 'renew it (see "A certificate expires" in docs/operations/runbooks.md)';

/** Checks that a certificate is not about to expire. */
export function evaluateCertificate(certificate: Certificate, now: number): CheckResult {
  const { role, endpoint = '', subject, issuedAt, expiresAt } = certificate;
  const owner = { client: 'this client', server: endpoint, authority: 'the CA' }[role];
  const name = `the certificate of ${owner}${subject === '' ? '' : ` (${subject})`}`;
  const time = new Date(expiresAt).toISOString();
  const leftMs = expiresAt - now;
  if (leftMs <= 0) return problem('certificates', `${name} expired at ${time}`, advice);
  const text = `${name} expires in ${durationText(leftMs)}, at ${time}`;
  const isDue = leftMs < Math.min(noticeMs, noticeShare * (expiresAt - issuedAt));
  return isDue ? warning('certificates', text, advice) : ok('certificates', text);
}
