import type { JSX } from 'preact';
import { Name } from './names.js';

interface ToastProps {
  readonly text: string | undefined;
  readonly onClose: () => void;
}

/**
 * Shows the result of an action for long enough to read it. The timer is a CSS animation, which pauses under the
 * pointer or the focus.
 */
export function Toast({ text, onClose }: ToastProps): JSX.Element {
  return (
    <div role="status" class="toast">
      {text !== undefined && (
        <p
          key={text}
          style={{ animationDuration: `${Math.min(6_000 + 50 * text.length, 20_000)}ms` }}
          onAnimationEnd={onClose}
        >
          <Name>{text}</Name>{' '}
          <button type="button" onClick={onClose}>
            Close
          </button>
        </p>
      )}
    </div>
  );
}
