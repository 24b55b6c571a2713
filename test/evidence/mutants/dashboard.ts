import type { Mutant } from './mutant.js';

export const dashboardMutants: readonly Mutant[] = [
  {
    name: 'dashboard: an empty group reaches beforeChange',
    file: 'src/dashboard/ui/actions.ts',
    find: "checkName(action.group as string, 'group')",
    replace: 'void 0',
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
];
