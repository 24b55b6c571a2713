import { isConclaveError } from './errors.js';
import { isFailJob } from './fail-job.js';
import { failureText, serializedObjects } from './failure-text.js';
import { readable } from './format.js';
import { errorCode, errorMessage, errorsInOrder, isError, thenDisposalFailed } from './thrown.js';

/**
 * The parts of an error that warnings, logs and spans contain. Its other fields and its causes often carry values
 * or credentials, such as the headers of a request.
 */
export interface ErrorSummary {
  readonly name: string;
  /** The first code in the chain of causes, because `fetch` wraps an `ECONNREFUSED` in an error without one. */
  readonly code?: string;
  readonly message: string;
  /** The frames of an error from application code, without the message. */
  readonly stack?: string;
}

const maxLength = 1_000;
const maxCauses = 8;
const withheld = 'not logged, because it may contain a value';

/** Starts the issue of a job whose type is not declared. It quotes only the names of job types. */
export const expectedJobTypes = 'expected one of the job types';

/** Summarizes any thrown value. Never throws. */
export function summarizeError(thrown: unknown): ErrorSummary {
  const [first, ...later] = errorsInOrder(thrown);
  const summary = summarizeOne(first);
  const disposals = later.map((error) => headlineOf(summarizeOne(error)));
  return { ...summary, message: [summary.message, ...disposals].join(thenDisposalFailed) };
}

/** Formats a summary like the `stack` of an error. */
export function summaryText(summary: ErrorSummary): string {
  const frames = summary.stack?.split('\n') ?? [];
  return [headlineOf(summary), ...frames].join('\n    ');
}

/** Formats a summary without its stack frames. */
function headlineOf({ name, code, message }: ErrorSummary): string {
  return `${name}${code === undefined ? '' : ` [${code}]`}: ${message}`;
}

function summarizeOne(thrown: unknown): ErrorSummary {
  try {
    // The message of a `FailJob` is its reason as text, even if that is an object.
    const error = isError(thrown) && isFailJob(thrown) ? thrown.cause : thrown;
    if (isError(error)) return summaryOf(error);
    const isMessage = typeof error === 'string' && !isSerialized(error);
    return { name: typeof error, message: isMessage ? sanitize(error) : withheld };
  } catch {
    return { name: typeof thrown, message: 'the thrown value cannot be read' };
  }
}

function summaryOf(error: Error): ErrorSummary {
  const chain = chainOf(error);
  const code = chain.map(codeOf).find((each) => each !== undefined);
  const stack = isConclaveError(error) ? '' : framesOf(error);
  return {
    name: sanitize(error.name),
    ...(code !== undefined && { code }),
    // A message often repeats the message of its cause.
    message: chain.some(quotesValue) ? withheld : sanitize(error.message),
    ...(stack !== '' && { stack }),
  };
}

/** Recognizes the errors of schemas, parsers, assertions and Node's argument checks, which quote their input. */
function quotesValue(error: Error): boolean {
  // An operator needs the names of job types during a rolling deploy.
  const issues = isConclaveError(error, 'INVALID_VALUE') ? error.issues : [];
  if (issues.length === 1 && issues[0]?.message.startsWith(expectedJobTypes)) return false;
  if (quotesCause(error)) return true;
  if ('issues' in error || /^(Syntax|Validation|Assertion)Error$/.test(error.name)) return true;
  return /^ERR_(INVALID_ARG|OUT_OF_RANGE|UNHANDLED_ERROR)/.test(codeOf(error) ?? '');
}

/** Recognizes a message that may contain the object that is its cause, as when one crashes a handler process. */
function quotesCause(error: Error): boolean {
  const { cause } = error;
  const message = errorMessage(error);
  const isObject =
    typeof cause === 'string' ? isSerialized(cause) : typeof cause === 'object' && cause !== null;
  if (!isObject || isError(cause)) return false;
  if (isFailJob(error) || message.includes(failureText(cause).slice(0, 20))) return true;
  // The message may format the object in another way, truncate it, or predate the clone that changed it.
  return /[{[][\s"]/.test(message) && !isProse(message);
}

/** Conclave marks what it serializes. The application's own `JSON.stringify` or `inspect` leaves only its syntax. */
function isSerialized(original: string): boolean {
  const text = readable(original);
  return serializedObjects.has(text) || (/^"|^\[(?![\w-]+\] )|\{[\s"]/.test(text) && !isProse(text));
}

/** Checks that no bracket or leading quote can start a serialized value, even a truncated one. */
function isProse(text: string): boolean {
  const leadingName = /^"[^"\\[{]*":? (?=\p{L})/u; // "Sent" folder
  const leadingTag = /^\[(?! |-?\d+(\.\d+)?\]|\w+: )[\w .:/#-]+\]:? /; // [2/3] upload
  const bareWords = /[[{] ?(?!(true|false|null)\b)\p{L}[\p{L}\d_ ./#-]*[\]}]/gu; // [ try 2 ]
  return !/^"|[[{]/.test(text.replace(leadingName, '').replace(leadingTag, '').replace(bareWords, '_'));
}

function chainOf(error: Error): readonly Error[] {
  const chain = [error];
  for (let link = error.cause; isError(link) && chain.length <= maxCauses; link = link.cause)
    chain.push(link);
  return chain;
}

function codeOf(error: Error): string | undefined {
  const code = errorCode(error);
  return typeof code === 'string' || typeof code === 'number' ? sanitize(String(code)) : undefined;
}

function framesOf(error: Error): string {
  const frames =
    readable(error.stack ?? '')
      .replace(errorMessage(error), '')
      .match(/(?<=^ {4})at .*/gm) ?? [];
  return frames.join('\n').slice(0, maxLength);
}

/** Removes the credentials and the query of each URL, and limits the length. */
function sanitize(text: string): string {
  const redact = (url: string): string => url.replace(/^:\/\/.*@/, '://...@').replace(/\?.*/, '?...');
  const withoutSpacedPasswords = readable(text).replace(/:\/\/[^\s/@:]*:[^\n/@]*@/g, '://...@');
  return withoutSpacedPasswords.replace(/:\/\/\S+/g, redact).slice(0, maxLength);
}
