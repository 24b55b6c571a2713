import type { ComponentChildren, JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { ResourceId } from '../../overview/views.js';
import { ManyNamespaces, Name } from './names.js';

interface HeadingProps {
  readonly kind: string;
  readonly thing: ResourceId;
  /** What can be done about it. */
  readonly children?: ComponentChildren;
}

/** Of the page on one thing. It gets the focus when the page is opened. */
export function Heading({ kind, thing, children }: HeadingProps): JSX.Element {
  const isNamed = useContext(ManyNamespaces);
  return (
    <header class="heading">
      <h1 tabIndex={-1}>
        <span class="kind">{kind}</span> <Name>{thing.name}</Name>
        {isNamed && (
          <small>
            {' '}
            in <Name>{thing.namespace}</Name>
          </small>
        )}
      </h1>
      <div class="buttons">{children}</div>
    </header>
  );
}
