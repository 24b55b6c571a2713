import ts from 'typescript';

/**
 * A plain copy of the module. Each property access on the original runs a getter, and there are 170,000 nodes
 * to check.
 */
export const syntax: typeof ts = { ...ts };

/**
 * A file in `src`, with its path relative to that folder. The checks accept these, so tests can pass in small
 * invalid files.
 */
export interface Source {
  readonly path: string;
  readonly text: string;
}

const parsed = new WeakMap<Source, ts.SourceFile>();
const options = {
  languageVersion: ts.ScriptTarget.ESNext,
  jsDocParsingMode: ts.JSDocParsingMode.ParseNone, // saves a sixth of the parse time
};

/** Parses a source file and caches the result, because parsing takes longer than all checks together. */
export function parse(source: Source): ts.SourceFile {
  const file =
    parsed.get(source) ?? ts.createSourceFile(source.path, source.text, options, true, ts.ScriptKind.TS);
  parsed.set(source, file);
  return file;
}

/** Formats a violation with a clickable `file:line` location. */
export function complaint(node: ts.Node, text: string): string {
  const file = node.getSourceFile();
  const { line } = file.getLineAndCharacterOfPosition(node.getStart(file));
  return `src/${file.fileName}:${line + 1} ${text}`;
}

export function walk(node: ts.Node, visit: (node: ts.Node) => void): void {
  visit(node);
  ts.forEachChild(node, (child) => walk(child, visit));
}
