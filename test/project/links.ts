import { posix } from 'node:path';
import type { Document } from './documents.js';

/** Strips code from the text, because `a[0](b)` would look like a link. */
function prose(text: string): string {
  return text
    .replace(/^( *)(`{3,}|~{3,})[^]*?^ *\2 *$/gm, '')
    .replace(/`[^`\n]*`/g, (code) => code.replace(/[[\]()]/g, ''));
}

/** Returns the targets of all relative links, such as `page.md#heading`. */
export function relativeLinks({ text }: Document): string[] {
  const inline = [...prose(text).matchAll(/\]\(<?([^)\s>]+)>?(?: "[^"]*")?\)/g)];
  const references = [...prose(text).matchAll(/^ *\[[^\]]+\]: *(\S+)/gm)];
  return [...inline, ...references]
    .map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target));
}

/** The anchors that GitHub gives to headings. */
function anchorsOf(text: string): string[] {
  const seen = new Map<string, number>();
  return [...prose(text).matchAll(/^#{1,6} +(.+?) *#*$/gm)].map(([, heading = '']) => {
    const plain = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1').toLowerCase();
    const anchor = plain.replace(/[^\p{L}\p{N}\p{M}_ -]/gu, '').replaceAll(' ', '-');
    const count = seen.get(anchor) ?? 0;
    seen.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
}

/** Returns the dead links, formatted as `FILE: LINK`. Anchors must be in `documents`. */
export function deadLinks(documents: readonly Document[], exists: (path: string) => boolean): string[] {
  const anchors = new Map(documents.map(({ file, text }) => [file, anchorsOf(text)]));
  const resolves = (from: string, link: string): boolean => {
    const [path = '', anchor] = link.split('#');
    const target = path === '' ? from : posix.normalize(posix.join(posix.dirname(from), decodeURI(path)));
    return exists(target) && (anchor === undefined || (anchors.get(target)?.includes(anchor) ?? false));
  };
  return documents.flatMap((document) =>
    relativeLinks(document)
      .filter((link) => !resolves(document.file, link))
      .map((link) => `${document.file}: ${link}`),
  );
}
