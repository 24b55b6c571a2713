/**
 * A code block in the documentation. HTML comments, which readers do not see, control how it is tested:
 *
 * - `<!-- run -->`: the test runs it, without etcd.
 * - `<!-- run: etcd -->`: the test runs it, replacing `127.0.0.1:2379` with the address of a test etcd.
 * - `<!-- not run: REASON -->`
 *
 * A runnable block can also have these comments:
 *
 * - `<!-- until SIGTERM -->`: it is a service. Once it has printed its output, it gets SIGTERM and must exit with
 *   status 0. If the output has a line `(SIGTERM)`, the signal is sent at that point.
 * - `<!-- includes: A, B -->`: its code starts with the page's blocks that have `<!-- id: A -->` and `<!-- id: B -->`.
 * - `<!-- processes: N -->`: N processes run it concurrently, and each must print the output.
 * - `<!-- first program -->`: the test also runs it against the packed package.
 *
 * A `text` block directly after a runnable block is its expected output. In that block, a line `...` matches
 * any lines, and `…` matches any text within a line.
 */
export interface Snippet {
  readonly file: string;
  /** The 1-based line number of the opening fence. */
  readonly line: number;
  readonly language: Language;
  readonly code: string;
  readonly comments: readonly string[];
  readonly output?: string;
}

export type Language = 'js' | 'ts' | 'bash';

const languages: Readonly<Record<string, Language>> = {
  js: 'js',
  mjs: 'js',
  javascript: 'js',
  ts: 'ts',
  typescript: 'ts',
  bash: 'bash',
  sh: 'bash',
  shell: 'bash',
};

interface Block {
  readonly line: number;
  readonly info: string;
  readonly body: string;
  readonly comments: readonly string[];
  /** Whether only blank lines separate this block from the previous one. */
  readonly follows: boolean;
}

export function snippetsOf(file: string, text: string): Snippet[] {
  const blocks = blocksOf(text);
  const bodyOf = (id: string): string => {
    const block = blocks.find(({ comments }) => comments.includes(`id: ${id}`));
    if (block === undefined) throw new Error(`${file} has no code block with the id ${id}`);
    return block.body;
  };
  return blocks.flatMap(({ line, info, body, comments }, index) => {
    const language = languages[info];
    if (language === undefined) return [];
    const next = blocks[index + 1];
    const output = next?.follows === true && next.info === 'text' ? { output: next.body } : {};
    const included = settingOf(comments, 'includes')?.split(', ').map(bodyOf) ?? [];
    return [{ file, line, language, code: [...included, body].join('\n'), comments, ...output }];
  });
}

/** Returns the value of the comment `<!-- NAME: VALUE -->`. */
export function settingOf(comments: readonly string[], name: string): string | undefined {
  return comments.find((comment) => comment.startsWith(`${name}: `))?.slice(name.length + 2);
}

function blocksOf(text: string): Block[] {
  const lines = text.split('\n');
  const blocks: Block[] = [];
  let comments: string[] = [];
  let follows = false;
  for (let index = 0; index < lines.length; index++) {
    const line = lines[index] ?? '';
    const comment = /^\s*<!--\s*(.*?)\s*-->\s*$/.exec(line)?.[1];
    const [, indent, fence, info] = /^(\s*)(`{3,}|~{3,})\s*([\w-]*)/.exec(line) ?? [];
    if (fence !== undefined && indent !== undefined) {
      const end = lines.findIndex((each, at) => at > index && each.trim() === fence);
      if (end < 0) throw new Error(`the block opened in line ${index + 1} is not closed`);
      const body = lines.slice(index + 1, end).map((each) => each.replace(indent, ''));
      blocks.push({ line: index + 1, info: info ?? '', body: body.join('\n'), comments, follows });
      index = end;
      comments = [];
      follows = true;
    } else if (comment !== undefined) {
      comments.push(comment);
    } else if (line.trim() !== '') {
      comments = [];
      follows = false;
    }
  }
  return blocks;
}

export type Intent = 'run' | 'run on etcd' | 'not run' | 'unmarked';

export function intentOf({ comments }: Snippet): Intent {
  if (comments.includes('run')) return 'run';
  if (comments.includes('run: etcd')) return 'run on etcd';
  return comments.some((comment) => /^not run: \S/.test(comment)) ? 'not run' : 'unmarked';
}

export const signalLine = '(SIGTERM)';

export function isService({ comments }: Snippet): boolean {
  return comments.includes('until SIGTERM');
}

/** Whether a program's output matches the documented output. */
export function isPrinted(expected: string, actual: string): boolean {
  const pattern = expected.trim().split('\n').map(linePattern).join('');
  return new RegExp(`^${pattern}$`).test(`${actual.trim()}\n`);
}

function linePattern(line: string): string {
  if (line === signalLine) return '';
  if (line.trim() === '...') return '(?:.*\\n)*?';
  const text = line.trimEnd().replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
  return `${text.replaceAll('…', '.*')}[^\\S\\n]*\\n`;
}
