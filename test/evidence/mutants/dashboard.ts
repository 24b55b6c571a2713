import type { Mutant } from './mutant.js';

export const dashboardMutants: readonly Mutant[] = [
  {
    name: 'dashboard: the error for an empty group does not name the field',
    file: 'src/dashboard/ui/actions.ts',
    find: "[...fields, 'group']",
    replace: 'fields',
    test: 'ui-group-checked',
  },
  {
    name: 'dashboard: a missing group clears the whole queue',
    file: 'src/dashboard/ui/actions.ts',
    find: "action.do === 'cancel' && action.scope === 'all'",
    replace: 'false',
    test: 'ui-group-checked',
  },
  {
    name: 'dashboard: an action on one job accepts a group',
    file: 'src/dashboard/ui/actions.ts',
    find: 'allowsGroup ?',
    replace: 'true ?',
    test: 'ui-group-checked',
  },
  {
    name: 'dashboard: an action on a group changes all groups',
    file: 'src/dashboard/ui/actions.ts',
    find: 'group === undefined ? {} : { group }',
    replace: '{}',
    test: 'ui-group-only',
  },
  {
    name: 'dashboard: a failed read fails the scrape',
    file: 'src/dashboard/ui/metrics.ts',
    find: '.catch(() => [up(false)])',
    replace: '',
    test: 'metrics-never-fail',
  },
  {
    name: 'dashboard: a rejected login counts as a healthy etcd',
    file: 'src/dashboard/overview/cache/cache.ts',
    find: '!isDenied(error) ||',
    replace: "!isConclaveError(error, 'AUTH') ||",
    test: 'metrics-down',
  },
  {
    name: 'dashboard: a revoked role counts as a healthy etcd',
    file: 'src/dashboard/overview/cache/cache.ts',
    find: 'this.#namespaces.isPollingDenied',
    replace: 'false',
    test: 'metrics-down',
  },
  {
    name: 'dashboard: a revoked role stops the polling',
    file: 'src/dashboard/overview/cache/cache.ts',
    find: ' || isDenied(this.#error)',
    replace: '',
    test: 'metrics-narrowed',
  },
];
