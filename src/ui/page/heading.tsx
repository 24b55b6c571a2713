import type { ComponentChildren, JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { ResourceId } from '../../overview/views.js';
import { ShowsNamespaces, Name } from './names.js';

interface HeadingProps {
  readonly kind: string;
  readonly resource: Pick<ResourceId, 'namespace' | 'name'>;
  /** What can be done about it. */
  readonly children?: ComponentChildren;
}

/** Of the page on one resource. It gets the focus when the page is opened. */
export function Heading({ kind, resource, children }: HeadingProps): JSX.Element {
  const isNamed = useContext(ShowsNamespaces);
  return (
    <header class="heading">
      <h1 tabIndex={-1}>
        <span class="kind">{kind}</span> <Name>{resource.name}</Name>
        {isNamed && (
          <small>
            {' '}
            in <Name>{resource.namespace}</Name>
          </small>
        )}
      </h1>
      <div class="buttons">{children}</div>
    </header>
  );
}
