// The project's own rules for Oxlint. .oxlintrc.json specifies the files to which each applies.

/**
 * Returns a rule that reports every node that matches a selector.
 *
 * @param {string} selector
 * @param {string} message
 */
function forbid(selector, message) {
  return {
    /** @param {{ report(problem: { node: object, message: string }): void }} context */
    create: (context) => ({ [selector]: (/** @type {object} */ node) => context.report({ node, message }) }),
  };
}

export default {
  meta: { name: 'conclave' },
  rules: {
    'no-top-level-await': forbid(
      ':matches(AwaitExpression, ForOfStatement[await=true], VariableDeclaration[kind="await using"]):not(:function *)',
      'Move this into a function: require() cannot load a module with a top-level await.',
    ),
    'named-exports': forbid(
      'ExportAllDeclaration, ExportDefaultDeclaration, ExportSpecifier[exported.name="default"]',
      'Export each name explicitly.',
    ),
    'no-definite-assignment': forbid(
      'PropertyDefinition[definite=true], VariableDeclarator[definite=true]',
      'Initialize this, or add undefined to its type.',
    ),
    'no-assignment-in-expression': forbid(
      'AssignmentExpression:not(ExpressionStatement > .expression, ForStatement > .update)',
      'Make this assignment a statement of its own.',
    ),
    'no-increment-in-expression': forbid(
      'UpdateExpression:not(ExpressionStatement > .expression, ForStatement > .update)',
      'Make this increment or decrement a statement of its own.',
    ),
    'no-packed-literals': forbid(
      [
        'SpreadElement > :matches(ObjectExpression, ArrayExpression)',
        'VariableDeclarator[id.type="ArrayPattern"][init.type="ArrayExpression"]',
        'AssignmentExpression[left.type="ArrayPattern"][right.type="ArrayExpression"]',
      ].join(),
      'Write these values out, instead of packing them into a literal that is taken apart again.',
    ),
    'no-destructured-globals': forbid(
      'VariableDeclarator[id.type="ObjectPattern"][init.name="globalThis"]',
      'Use the global directly, so that no-restricted-globals can check it.',
    ),
    'no-prototype-spies': forbid(
      'CallExpression[callee.property.name="spyOn"] MemberExpression[property.name=/^(prototype|getPrototypeOf)$/]',
      'Check what a caller or etcd can observe instead. See "Writing a test" in test/README.md.',
    ),
    'use-when-aborted': forbid(
      'MemberExpression[property.name="addEventListener"]',
      'Use whenAborted. A listener misses an earlier abort, and each listener slows a shared signal.',
    ),
  },
};
