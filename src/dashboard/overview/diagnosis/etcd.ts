import { fullest, isNearQuota, quotaAdvice, usageText } from '../../../base/quota.js';
import { fromIsoTime } from '../../../base/runtime.js';
import { isDenied } from '../../../store/request/rejections.js';
import { unknownStatus } from '../etcd-members.js';
import type { StoreView } from '../views.js';
import { ageText, type Finding, handoverMs } from './finding.js';

/** The condition that etcd rejects writes. */
export const overQuota = 'NOSPACE';

/** Data that is missing or outdated. */
export interface Unread {
  /** Undefined for the list of namespaces. */
  readonly namespace: string | undefined;
  /** False if only other resources are affected. */
  readonly includesQueues: boolean;
  /** Undefined while it is loading. */
  readonly error: unknown;
}

export function unreadFinding({ namespace, error }: Unread): Finding {
  const what = namespace === undefined ? 'the list of namespaces' : `namespace ${namespace}`;
  return {
    cause: 'unreadable',
    title: 'Incomplete data',
    severity: 'warning',
    ageMs: Infinity,
    text: `${what} is only partially shown: ${error instanceof Error ? error.message : 'still loading'}`,
    advice: isDenied(error)
      ? 'Grant this user read access to the whole namespace (see docs/operations/security.md).'
      : 'Conclave keeps retrying. If this persists, run conclave doctor to check whether etcd is overloaded.',
  };
}

/** Reports an outage, alarms, unhealthy members and a database that is nearly full. */
export function checkEtcd(store: StoreView, now: number): readonly Finding[] {
  const { isAnswering, asOf, endpoints, members, alarms } = store;
  const unhealthy = { cause: 'etcd-health', severity: 'critical', ageMs: Infinity } as const;
  const findings: Finding[] = [];
  if (store.isRejected) {
    findings.push({
      ...unhealthy,
      title: 'etcd is inaccessible',
      text: `etcd at ${endpoints.join(', ')} is inaccessible: ${store.error ?? ''}`,
      advice:
        'Check the password, role and certificate of this process, and the certificates of etcd. The data shown is the last known state.',
    });
  } else if (!isAnswering) {
    const outageMs = now - fromIsoTime(asOf);
    findings.push({
      ...unhealthy,
      title: 'etcd is unreachable',
      text: `etcd at ${endpoints.join(', ')} ${outageMs < handoverMs ? 'is unreachable' : `has been unreachable for ${ageText(outageMs)}`}`,
      advice:
        'Check the network, and that a majority of the members is running. The data shown is the last known state.',
    });
  }
  for (const alarm of alarms)
    findings.push(
      alarm === 'nospace'
        ? {
            ...unhealthy,
            cause: 'etcd-quota',
            title: 'etcd is over quota',
            explains: [overQuota],
            text: 'etcd is over quota (NOSPACE): locks cannot be acquired, and jobs cannot be enqueued or claimed',
            advice:
              'Compact, defragment each member, then disarm the alarm (see "etcd is over quota" in docs/operations/runbooks.md). If that frees too little, conclave doctor shows which queues use the space.',
          }
        : {
            ...unhealthy,
            title: 'etcd alarm',
            text: `etcd has an active alarm: ${alarm}`,
            advice:
              'Stop the applications and repair the cluster (see "etcd members have diverged" in docs/operations/runbooks.md).',
          },
    );
  for (const { name, error } of members)
    if (error !== undefined && error !== unknownStatus && isAnswering)
      findings.push({
        ...unhealthy,
        severity: 'warning',
        title: 'Unhealthy etcd member',
        text: `etcd member ${name} is unhealthy: ${error}`,
        advice: 'Restore this member. If another one fails, the cluster may lose quorum.',
      });
  const usage = fullest(
    members.map(({ databaseBytes = 0, quotaBytes }) => ({ sizeBytes: databaseBytes, quotaBytes })),
  );
  if (usage && isNearQuota(usage) && alarms.length === 0)
    findings.push({
      cause: 'etcd-quota',
      title: 'etcd is near its quota',
      severity: 'warning',
      ageMs: Infinity,
      text: `the etcd database size is ${usageText(usage)}`,
      advice: `Before it is full, ${quotaAdvice}. Run conclave doctor to see which queues use the space.`,
    });
  return findings;
}
