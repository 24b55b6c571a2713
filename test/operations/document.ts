import { type Document, manual } from '../project/documents.js';
import { type Snippet, snippetsOf } from '../project/snippets.js';
import { tableIn } from '../project/tables.js';

const pages = manual();

/** Returns the rows of the table marked `<!-- id: ID -->`, on any page of the manual. */
export function documentedTable(id: string): readonly (readonly string[])[] {
  const found = pages.filter(({ text }) => text.split('\n').includes(`<!-- id: ${id} -->`));
  return tableIn(only(found, `table with the id ${id}`).file, id);
}

/** Returns the snippet marked `<!-- COMMENT -->`, by default on any page of the manual. */
export function documentedSnippet(comment: string, documents: readonly Document[] = pages): Snippet {
  const snippets = documents.flatMap(({ file, text }) => snippetsOf(file, text));
  const found = snippets.filter(({ comments }) => comments.includes(comment));
  return only(found, `snippet marked "${comment}"`);
}

function only<T>(found: readonly T[], description: string): T {
  const [first] = found;
  if (first === undefined || found.length > 1)
    throw new Error(`expected exactly one ${description} in the manual, found ${found.length}`);
  return first;
}
