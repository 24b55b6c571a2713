import type { JSX } from 'preact';
import { pastedName } from '../../../../base/pasted-text.js';
import { ExactName } from '../names.js';
import { hrefOf, type PageRoute } from '../route.js';

// A field opens the name that the user sees in it. A real name can have the characters that this removes, so the
// page that opens links to the exact text.

type RouteTo = (name: string) => PageRoute;

/** The last text that was entered, and the page that it opened. It outlives the page of the field. */
let last: { readonly text: string; readonly href: string } | undefined;

/** Opens the page of the name in a field. */
export function openEntered(text: string, routeTo: RouteTo): void {
  last = { text, href: hrefOf(routeTo(pastedName(text) || text)) };
  location.hash = last.href;
}

interface LookAlikeNoteProps {
  readonly name: string;
  readonly routeTo: RouteTo;
}

/** Links to the other name that the user may mean, which differs only in characters that cannot be seen. */
export function LookAlikeNote({ name, routeTo }: LookAlikeNoteProps): JSX.Element | null {
  const cleaned = pastedName(name);
  const other = cleaned === name && last?.href === hrefOf(routeTo(name)) ? last.text : cleaned;
  if (other === name || other === '') return null;
  return (
    <p class="note">
      {cleaned === name
        ? 'Spaces or invisible characters were removed from what you entered. '
        : 'This name has extra spaces or invisible characters. '}
      <a href={hrefOf(routeTo(other))}>
        Show <ExactName>{other}</ExactName> instead
      </a>
    </p>
  );
}
