import type { JSX } from 'preact';
import type { JobView } from '../../../overview/views.js';
import { Name } from '../names.js';
import { Ago } from './job-columns.js';
import { TextBlock } from './text-blocks.js';

/** Lists the failed attempts of a job, newest first. Only the newest stack trace is expanded. */
export function Attempts({ errors }: Pick<JobView, 'errors'>): JSX.Element {
  return (
    <ol class="attempts">
      {errors.toReversed().map(({ attempt, at, error, details }, index) => (
        <li key={`${attempt} ${at}`}>
          <p class="note">
            Attempt {attempt}
            {at && (
              <>
                , <Ago time={at} />
              </>
            )}
          </p>
          <p class="job-error">
            <Name isFull>{error}</Name>
          </p>
          {details !== undefined && (
            <details open={index === 0}>
              <summary>Stack trace</summary>
              <TextBlock text={details} />
            </details>
          )}
        </li>
      ))}
    </ol>
  );
}
