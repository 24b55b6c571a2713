import { defineConfig } from 'eslint/config';
import tseslint from 'typescript-eslint';

const outsideLibrary = ['src/testing/**', 'src/cli/**', 'src/dashboard/ui/page/**'];

const nondeterministicGlobals = [
  'setTimeout',
  'setInterval',
  'setImmediate',
  'queueMicrotask',
  'performance',
  'Date',
  'WeakRef',
  'FinalizationRegistry',
  'crypto',
  'global', // an alias of globalThis
];
const useRuntime = 'Use the Runtime for time and randomness, so that the simulation can control them.';

const restrictedSyntax = [
  {
    selector:
      ':matches(AwaitExpression, ForOfStatement[await=true], VariableDeclaration[kind="await using"]):not(:function *)',
    message: 'Move this into a function: require() cannot load a module with a top-level await.',
  },
  {
    selector: 'ExportAllDeclaration, ExportDefaultDeclaration, ExportSpecifier[exported.name="default"]',
    message: 'Export each name explicitly.',
  },
  {
    selector: 'PropertyDefinition[definite=true], VariableDeclarator[definite=true]',
    message: 'Initialize this, or add undefined to its type.',
  },
];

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
      'test/integrations/nestjs/shop/',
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
      // These two compare the types of every assignment, which is slow. The compiler already forbids enums,
      // and rejects a plain object in place of a class that has private members.
      '@typescript-eslint/no-unsafe-enum-assignment': 'off',
      '@typescript-eslint/no-unsafe-class-instance-assignment': 'off',
      // A released signature stays as a separate overload: see CONTRIBUTING.md.
      '@typescript-eslint/unified-signatures': ['error', { ignoreOverloadsWithDifferentJSDoc: true }],
    },
  },
  { files: ['src/**/*.{ts,tsx}'], rules: { 'no-restricted-syntax': ['error', ...restrictedSyntax] } },
  {
    files: ['src/**/*.ts'],
    ignores: ['src/base/when-aborted.ts', ...outsideLibrary],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...restrictedSyntax,
        {
          selector: 'MemberExpression[property.name="addEventListener"]',
          message:
            'Use whenAborted, which adds one listener per signal. Each listener slows a shared signal.',
        },
      ],
    },
  },
  {
    files: ['src/**/*.ts'],
    ignores: ['src/base/runtime.ts', ...outsideLibrary],
    rules: {
      'no-restricted-globals': [
        'error',
        ...nondeterministicGlobals.map((name) => ({ name, message: useRuntime })),
      ],
      'no-restricted-properties': [
        'error',
        ...nondeterministicGlobals.map((property) => ({
          object: 'globalThis',
          property,
          message: useRuntime,
        })),
        { object: 'Math', property: 'random', message: useRuntime },
        { object: 'process', property: 'hrtime', message: useRuntime },
        { object: 'process', property: 'nextTick', message: useRuntime },
        { object: 'process', property: 'uptime', message: useRuntime },
        { object: 'AbortSignal', property: 'timeout', message: useRuntime },
      ],
      'no-restricted-imports': [
        'error',
        {
          patterns: [
            {
              regex: '^(node:)?(crypto|timers|timers/promises|perf_hooks|process)$',
              allowImportNames: ['createHash'], // Hashing is deterministic.
              message: useRuntime,
            },
          ],
        },
      ],
    },
  },
  {
    // `import { type A }` loads the module, which the lazy-loading rules of dependency-cruiser do not detect.
    files: ['src/client/connect.ts', 'src/cli/**/*.ts', 'src/client/thread/launcher.ts'],
    rules: { '@typescript-eslint/no-import-type-side-effects': 'error' },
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
