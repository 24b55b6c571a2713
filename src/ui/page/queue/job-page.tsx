import type { JSX } from 'preact';
import type { View } from '../../../overview/views.js';
import { Heading } from '../heading.js';

export function JobPage({ view }: { readonly view: Extract<View, { readonly view: 'job' }> }): JSX.Element {
  return <Heading kind="job" resource={{ namespace: view.queue.namespace, name: view.id }} />;
}
