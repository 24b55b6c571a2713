import ts from 'typescript';

export interface Token {
  readonly text: string;
  readonly start: number;
  readonly end: number;
  /** Marks punctuation that the formatter adds or removes when it rewraps. If the source omits it, `start` equals `end`. */
  readonly isOptional?: boolean;
  /** The expression that an optional parenthesis encloses. */
  readonly wraps?: ts.Node;
}

/**
 * Returns the same sequence of tokens however the source is wrapped or commented. It uses the parser, because a
 * scanner alone cannot recognize regular expressions, or the rest of a template after a substitution.
 */
export function tokenize(source: string): Token[] {
  const options = {
    languageVersion: ts.ScriptTarget.Latest,
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  };
  const file = ts.createSourceFile('source.ts', source, options, true);
  const tokens: Token[] = [];

  function visit(node: ts.Node): void {
    const inner = ts.isParenthesizedExpression(node) ? node.expression : node;
    if (!mayBeWrapped(inner, node.parent)) return visitContent(node);
    // The range includes the line break, which would end a `return` statement if only the parenthesis were removed.
    tokens.push({ text: '(', start: node.getStart(), end: inner.getStart(), isOptional: true, wraps: inner });
    visitContent(inner);
    tokens.push({ text: ')', start: inner.end, end: node.end, isOptional: true, wraps: inner });
  }

  function visitContent(node: ts.Node): void {
    const start = node.getStart(file);
    if (ts.isToken(node)) {
      tokens.push({ text: source.slice(start, node.end), start, end: node.end });
    } else if (ts.isUnionTypeNode(node)) {
      const first = tokens.length;
      node.getChildren().forEach(visit);
      const length = source[start] === '|' ? 1 : 0;
      tokens.splice(first, length, { text: '|', start, end: start + length, isOptional: true });
    } else {
      const children = node.getChildren();
      for (const [index, child] of children.entries()) {
        visit(child);
        if (isBracketedList(child, children[index + 1])) endList(node);
      }
    }
  }

  function endList(owner: ts.Node): void {
    if (ts.isBlock(owner)) return;
    const text = ts.isTypeLiteralNode(owner) ? ';' : ',';
    const end = tokens.at(-1)?.end ?? 0;
    const separator = tokens.at(-1)?.text === text ? tokens.pop() : undefined;
    tokens.push({ text, start: separator?.start ?? end, end, isOptional: true });
  }

  file.statements.forEach(visit);
  return tokens;
}

function mayBeWrapped(node: ts.Node, parent: ts.Node): boolean {
  if (ts.isBinaryExpression(node)) return ts.isReturnStatement(parent) || ts.isThrowStatement(parent);
  if (!ts.isConditionalExpression(node)) return false;
  return (
    ts.isArrowFunction(parent) || (ts.isConditionalExpression(parent) && node.pos > parent.condition.end)
  );
}

function isBracketedList(node: ts.Node, next: ts.Node | undefined): boolean {
  if (node.kind !== ts.SyntaxKind.SyntaxList || node.getChildCount() === 0 || !next) return false;
  return [')', ']', '}', '>'].includes(ts.tokenToString(next.kind) ?? '');
}
