import type { ComponentChildren, Context, JSX } from 'preact';
import { createContext } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import type { Action } from '../action.js';
import { failureOf } from './view-stream.js';
import { authorization } from './token.js';

/** What is asked before something is changed. */
export interface Confirmation {
  /** "Take orders/42 away from api-7?" */
  readonly title: ComponentChildren;
  /** What will happen, and to whom. */
  readonly consequence: ComponentChildren;
  /** On the button that does it. */
  readonly verb: string;
  readonly action: Action;
}

/** Asks; absent where nothing may be changed. */
export const Confirm: Context<((confirmation: Confirmation) => void) | undefined> = createContext<
  ((confirmation: Confirmation) => void) | undefined
>(undefined);

interface ActionButtonProps {
  readonly confirmation: Confirmation;
  /** What it is about, for those who meet the button alone. */
  readonly about: string;
  readonly children: string;
}

export function ActionButton({ confirmation, about, children }: ActionButtonProps): JSX.Element | null {
  const ask = useContext(Confirm);
  if (ask === undefined) return null;
  return (
    <button type="button" aria-label={`${children}: ${about}`} onClick={() => ask(confirmation)}>
      {children}…
    </button>
  );
}

interface ConfirmationDialogProps {
  readonly confirmation: Confirmation;
  /** With what was done, or nothing if nothing was. */
  readonly onClose: (answer?: string) => void;
}

export function ConfirmationDialog({ confirmation, onClose }: ConfirmationDialogProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const cancel = useRef<HTMLButtonElement>(null);
  const [reason, setReason] = useState('');
  const [isBusy, setIsBusy] = useState(false);
  const [error, setError] = useState<string>();
  const needsReason = 'reason' in confirmation.action;

  useEffect(() => {
    dialog.current?.showModal();
    cancel.current?.focus();
  }, []);

  const submit = (event: Event): void => {
    event.preventDefault();
    setIsBusy(true);
    setError(undefined);
    const action = needsReason ? { ...confirmation.action, reason: reason.trim() } : confirmation.action;
    change(action)
      .then(onClose, (failure: unknown) =>
        setError(failure instanceof Error ? failure.message : String(failure)),
      )
      .finally(() => setIsBusy(false));
  };

  return (
    <dialog
      ref={dialog}
      aria-labelledby="confirmation"
      aria-describedby="consequence"
      onClose={() => onClose()}
    >
      <form onSubmit={submit}>
        <h2 id="confirmation">{confirmation.title}</h2>
        <p id="consequence">{confirmation.consequence}</p>
        {needsReason && (
          <label>
            Reason (sent to the holder)
            <input
              value={reason}
              maxLength={200}
              required
              onInput={(event) => setReason(event.currentTarget.value)}
            />
          </label>
        )}
        {error !== undefined && (
          <p role="alert" class="failure">
            {error}
          </p>
        )}
        <p class="buttons">
          <button type="button" ref={cancel} onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class="danger" disabled={isBusy}>
            {confirmation.verb}
          </button>
        </p>
      </form>
    </dialog>
  );
}

async function change(action: Action): Promise<string> {
  const response = await fetch('do', {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-conclave': '1', ...authorization() },
    body: JSON.stringify(action),
  }).catch(unanswered);
  if (!response.ok) throw await failureOf(response);
  const { text } = (await response.json().catch(unanswered)) as { readonly text: string };
  return text;
}

function unanswered(cause: unknown): never {
  throw new Error(
    'The server did not respond, so the change may have been made. Check the current state before you retry.',
    { cause },
  );
}
