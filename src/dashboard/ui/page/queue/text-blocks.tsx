import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { Name } from '../names.js';

/** The indentation of a deeply nested value grows quadratically. Above this length, it is omitted. */
const maxIndentedLength = 1_000_000;

/** Shows untrusted text with its line breaks. The block is focusable, so that a keyboard can scroll it. */
export function TextBlock({ text }: { readonly text: string }): JSX.Element {
  return (
    <pre class="text-block" tabIndex={0}>
      <Name isFull>{text}</Name>
    </pre>
  );
}

/** Shows JSON with indentation, or unchanged if the server truncated it. */
export function JsonBlock({ json }: { readonly json: string }): JSX.Element {
  const text = useMemo(() => indented(json), [json]);
  return (
    <>
      <TextBlock text={text} />
      {json.endsWith('…') && <p class="note">Truncated. Use queue.get(id) to read the whole job.</p>}
    </>
  );
}

function indented(json: string): string {
  try {
    const text = JSON.stringify(JSON.parse(json), undefined, 2);
    return text.length > maxIndentedLength ? json : text;
  } catch {
    return json;
  }
}
