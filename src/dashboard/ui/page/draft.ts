import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/**
 * Returns the text of a field whose applied value comes from the URL, and the function that edits it. That value
 * arrives later than the keys that caused it, so it never replaces text that was typed since the last navigation.
 */
export function useDraft(applied: string): readonly [string, (text: string) => void] {
  const [text, setText] = useState(applied);
  const isEdited = useRef(false);
  useLayoutEffect(() => {
    if (!isEdited.current) setText(applied);
  }, [applied]);
  useLayoutEffect(() => {
    const reset = (): void => {
      isEdited.current = false;
    };
    // Unlike `hashchange`, this event cannot be overtaken by the next key.
    addEventListener('popstate', reset);
    return () => removeEventListener('popstate', reset);
  }, []);
  const edit = (typed: string): void => {
    isEdited.current = true;
    setText(typed);
  };
  return [text, edit];
}
