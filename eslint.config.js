import { defineConfig } from 'eslint/config';
import tseslint from 'typescript-eslint';

const rawTimeAndChance = [
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'performance',
  'Date',
  'WeakRef',
  'FinalizationRegistry',
  'crypto',
];
const useRuntime = 'Use the Runtime for time and randomness, so that the simulation can control them.';

export default defineConfig(
  {
    ignores: [
      'dist/',
      '.modules/',
      'site/{dist,pages,.vitepress/cache}/',
      'node_modules/',
      '.cache/',
      'test-results/',
      '.evidence/',
      'test/nestjs/shop/',
    ],
  },
  tseslint.configs.strictTypeChecked,
  {
    languageOptions: {
      parserOptions: {
        projectService: true,
        tsconfigRootDir: import.meta.dirname,
      },
    },
    rules: {
      eqeqeq: 'error',
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': 'error',
      '@typescript-eslint/restrict-template-expressions': [
        'error',
        { allowNumber: true, allowBoolean: true },
      ],
      '@typescript-eslint/no-confusing-void-expression': [
        'error',
        { ignoreArrowShorthand: true, ignoreVoidReturningFunctions: true },
      ],
      // An abort reason is chosen by the caller, and need not be an Error.
      '@typescript-eslint/prefer-promise-reject-errors': 'off',
      '@typescript-eslint/only-throw-error': 'off',
      '@typescript-eslint/no-unnecessary-condition': ['error', { allowConstantLoopConditions: true }],
      // A released signature stays as a separate overload: see CONTRIBUTING.md.
      '@typescript-eslint/unified-signatures': ['error', { ignoreOverloadsWithDifferentJSDoc: true }],
    },
  },
  {
    files: ['src/**/*.ts'],
    ignores: ['src/base/runtime.ts', 'src/testing/**', 'src/cli/**', 'src/ui/page/**'],
    rules: {
      'no-restricted-globals': ['error', ...rawTimeAndChance.map((name) => ({ name, message: useRuntime }))],
      'no-restricted-properties': [
        'error',
        ...rawTimeAndChance.map((property) => ({ object: 'globalThis', property, message: useRuntime })),
        { object: 'Math', property: 'random', message: useRuntime },
        { object: 'process', property: 'hrtime', message: useRuntime },
        { object: 'process', property: 'nextTick', message: useRuntime },
        { object: 'process', property: 'uptime', message: useRuntime },
        { object: 'AbortSignal', property: 'timeout', message: useRuntime },
      ],
      'no-restricted-imports': [
        'error',
        {
          paths: [
            'crypto',
            { name: 'node:crypto', allowImportNames: ['createHash'] }, // Hashing is deterministic.
            'timers',
            'node:timers',
            'timers/promises',
            'node:timers/promises',
            'perf_hooks',
            'node:perf_hooks',
          ],
        },
      ],
    },
  },
  {
    files: ['test/**/*.ts', 'examples/**/*.ts', 'bench/**/*.ts'],
    rules: {
      '@typescript-eslint/no-non-null-assertion': 'off',
      '@typescript-eslint/require-await': 'off',
    },
  },
  {
    // These files export or test deprecated names.
    files: ['src/index.ts', 'src/testing/index.ts', 'test/project/deprecated.test.ts'],
    rules: { '@typescript-eslint/no-deprecated': 'off' },
  },
  { files: ['**/*.js'], extends: [tseslint.configs.disableTypeChecked] },
);
