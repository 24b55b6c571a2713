import type { ComponentChildren, JSX } from 'preact';
import { useContext } from 'preact/hooks';
import type { ResourceId } from '../../overview/views.js';
import { ExactName, Name, ShowsNamespaces } from './names.js';

interface HeadingProps {
  readonly kind: string;
  readonly resource: Pick<ResourceId, 'namespace' | 'name'>;
  /** The action buttons. */
  readonly children?: ComponentChildren;
}

/** Shows the heading of a resource's page. It receives the focus when the page opens. */
export function Heading({ kind, resource, children }: HeadingProps): JSX.Element {
  const showsNamespace = useContext(ShowsNamespaces);
  return (
    <header class="heading">
      <h1 tabIndex={-1}>
        <span class="kind">{kind}</span> <ExactName>{resource.name}</ExactName>
        {showsNamespace && (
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
