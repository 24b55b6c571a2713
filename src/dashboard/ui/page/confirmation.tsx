import type { ComponentChildren, Context, JSX } from 'preact';
import { createContext } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import type { UiAction } from '../action.js';
import { IsLoading } from './view-state.js';
import { responseError } from './view-stream.js';
import { authorization } from './token.js';

/** An action and the dialog that confirms it. */
export interface Confirmation {
  /** A question, such as "Force-release orders/42 from api-7?" */
  readonly title: ComponentChildren;
  /** What will happen, and to which processes. */
  readonly consequence: ComponentChildren;
  /** The label of the button that confirms. */
  readonly verb: string;
  readonly action: UiAction;
}

/** Opens the confirmation dialog. It is undefined if actions are not allowed. */
export const Confirm: Context<((confirmation: Confirmation) => void) | undefined> = createContext<
  ((confirmation: Confirmation) => void) | undefined
>(undefined);

interface ActionButtonProps {
  readonly confirmation: Confirmation;
  /** The name of the target, which screen readers announce with the button. */
  readonly about: string;
  readonly children: string;
}

export function ActionButton({ confirmation, about, children }: ActionButtonProps): JSX.Element | null {
  const confirm = useContext(Confirm);
  const isLoading = useContext(IsLoading);
  if (confirm === undefined) return null;
  return (
    <button
      type="button"
      disabled={isLoading}
      aria-label={`${children}: ${about}`}
      onClick={() => confirm(confirmation)}
    >
      {children}…
    </button>
  );
}

interface ConfirmationDialogProps {
  readonly confirmation: Confirmation;
  /** Receives the server's response, or nothing if the user canceled. */
  readonly onClose: (result?: string) => void;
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
    submitAction(action)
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
            Reason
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

async function submitAction(action: UiAction): Promise<string> {
  const response = await fetch('do', {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-conclave': '1', ...authorization() },
    body: JSON.stringify(action),
  }).catch(throwUnknownOutcome);
  if (!response.ok) throw await responseError(response);
  const { text } = (await response.json().catch(throwUnknownOutcome)) as { readonly text: string };
  return text;
}

function throwUnknownOutcome(cause: unknown): never {
  throw new Error(
    'The server did not respond, so the change may have been made. Check the current state before you retry.',
    { cause },
  );
}
