import { Component } from 'preact';
import type { ComponentChildren } from 'preact';

/**
 * Keeps the row under the pointer in place when the content above it grows, as far as the window can scroll.
 */
export class ScrollAnchor extends Component<{
  readonly children: ComponentChildren;
  readonly route: string;
}> {
  override getSnapshotBeforeUpdate(before: { readonly route: string }): readonly [Element, number] | null {
    const row = before.route === this.props.route ? document.querySelector('main [data-key]:hover') : null;
    return row && [row, row.getBoundingClientRect().top];
  }

  override componentDidUpdate(_: unknown, __: unknown, pointed: readonly [Element, number] | null): void {
    if (pointed?.[0].isConnected) scrollBy(0, pointed[0].getBoundingClientRect().top - pointed[1]);
  }

  override render(): ComponentChildren {
    return this.props.children;
  }
}
