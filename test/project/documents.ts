import { readdirSync, readFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { root } from './program.js';

/** A Markdown page, with its path relative to the package root. */
export interface Document {
  readonly file: string;
  readonly text: string;
}

/** Returns the README and every page under docs/ of the package in `folder`. */
export function manual(folder: string = root): Document[] {
  return [document('README.md', folder), ...documentsBelow('docs', folder)];
}

/** Every page of the repository. */
export function allDocuments(): Document[] {
  const top = readdirSync(root).filter((name) => name.endsWith('.md'));
  return [
    ...top.sort().map((file) => document(file, root)),
    ...['bench', 'deploy', 'docs', 'examples', 'test'].flatMap((below) => documentsBelow(below, root)),
  ];
}

function documentsBelow(below: string, folder: string): Document[] {
  const found = readdirSync(join(folder, below), { recursive: true, withFileTypes: true });
  const pages = found.filter((entry) => entry.isFile() && entry.name.endsWith('.md'));
  const files = pages.map((entry) => relative(folder, join(entry.parentPath, entry.name)));
  return files
    .map((file) => document(file.split(sep).join('/'), folder))
    .sort((a, b) => (a.file < b.file ? -1 : 1));
}

export function document(file: string, folder: string = root): Document {
  return { file, text: readFileSync(join(folder, file), 'utf8') };
}
