import type { ComponentChildren, Context, JSX } from 'preact';
import { createContext } from 'preact';
import { useContext, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { numberText } from '../../../base/format.js';
import { type BulkScope, isBulk, type UiAction, type UiTarget } from '../action.js';
import { countScope, RunningAction } from './action-requests.js';
import { Name } from './names.js';
import { IsLoading } from './view-state.js';

/** An action and the dialog that confirms it. */
export interface Confirmation {
  /** A question, such as "Force-release orders/42 from api-7?" */
  readonly title: ComponentChildren;
  /** Says what a bulk action applies to, once the dialog has counted that. */
  readonly describeScope?: (scope: BulkScope) => string;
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

/** Returns only the fields that identify a resource, because the server rejects an action with others. */
export function targetOf({ namespace, kind, name }: UiTarget): UiTarget {
  return { namespace, kind, name };
}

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
  readonly onClose: () => void;
  /** Receives the result of the action, or an error that the dialog can no longer show because it was closed. */
  readonly onResult: (text: string) => void;
}

/** `failed` is only for a bulk action, which has to count its jobs again before it is repeated. */
type Phase = 'open' | 'running' | 'stopping' | 'failed';

/** Confirms an action and shows its progress. Closing the dialog in any way stops a bulk action. */
export function ConfirmationDialog({
  confirmation,
  onClose,
  onResult,
}: ConfirmationDialogProps): JSX.Element {
  const { title, describeScope, consequence, verb, action } = confirmation;
  const dialog = useRef<HTMLDialogElement>(null);
  const dismiss = useRef<HTMLButtonElement>(null);
  const running = useRef<RunningAction | undefined>(undefined);
  const [reason, setReason] = useState('');
  const [phase, setPhase] = useState<Phase>('open');
  const [scope, setScope] = useState<BulkScope>();
  const [progress, setProgress] = useState(0);
  const [error, setError] = useState<string>();
  const needsReason = 'reason' in action;
  const total = scope ? scope.jobs + scope.records : 0;
  const canStop = phase === 'running' && isBulk(action);
  const closeLabel = phase === 'open' ? 'Cancel' : 'Close';

  useEffect(() => {
    dialog.current?.showModal();
    dismiss.current?.focus();
  }, []);

  useLayoutEffect(() => {
    if (!isBulk(action)) return undefined;
    const closing = new AbortController();
    countScope(action, closing.signal).then(setScope, (failure: unknown) => {
      setError(`The jobs could not be counted, so nothing was changed. Cause: ${messageOf(failure)}`);
      setPhase('failed');
    });
    return () => {
      closing.abort();
      void running.current?.stop();
    };
  }, [action]);

  const run = async (confirmed: UiAction): Promise<void> => {
    setPhase('running');
    setError(undefined);
    dismiss.current?.focus();
    try {
      running.current = RunningAction.start(confirmed, setProgress);
      onResult(await running.current.result);
      if (dialog.current) onClose();
    } catch (failure) {
      if (!dialog.current) onResult(`${verb}: ${messageOf(failure)}`);
      setError(messageOf(failure));
      setPhase(isBulk(action) ? 'failed' : 'open');
    }
  };

  const submit = (event: Event): void => {
    event.preventDefault();
    if (isBulk(action)) void run({ ...action, revision: scope?.revision ?? '' });
    else if (!needsReason) void run(action);
    else if (reason.trim() === '') setError('Enter a reason.');
    else void run({ ...action, reason: reason.trim() });
  };

  const stop = (): void => {
    setPhase('stopping');
    void running.current?.stop();
  };

  return (
    <dialog ref={dialog} aria-labelledby="confirmation" aria-describedby="consequence" onClose={onClose}>
      <form onSubmit={submit}>
        <h2 id="confirmation">{title}</h2>
        <div id="consequence">
          {describeScope && phase !== 'failed' && (
            <p aria-live="polite">{scope ? <b>{describeScope(scope)}</b> : 'Counting…'}</p>
          )}
          <p>{consequence}</p>
        </div>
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
        {(phase === 'running' || phase === 'stopping') && (
          <label>
            {scope
              ? `${phase === 'stopping' ? 'Stopping' : 'Done'}: ${numberText(progress)} of ${numberText(total)}`
              : 'Waiting for the result. Closing this dialog does not cancel the change.'}
            <progress {...(scope && { value: progress, max: total })} />
          </label>
        )}
        {error !== undefined && (
          <p role="alert" class="failure">
            <Name>{error}</Name>
          </p>
        )}
        <p class="buttons">
          <button type="button" ref={dismiss} onClick={canStop ? stop : () => dialog.current?.close()}>
            {canStop ? 'Stop' : closeLabel}
          </button>
          <button type="submit" class="danger" disabled={phase !== 'open' || (isBulk(action) && total === 0)}>
            {verb}
          </button>
        </p>
      </form>
    </dialog>
  );
}

function messageOf(failure: unknown): string {
  return failure instanceof Error ? failure.message : String(failure);
}
