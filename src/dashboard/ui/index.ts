/**
 * The dashboard of `conclave ui` as an HTTP handler, to mount in your own service behind its authentication.
 *
 * @module conclave/ui
 */
export { createUi, type Ui, type UiOptions } from './ui.js';
export type { Action as UiAction, Target as UiTarget, TargetKind as UiTargetKind } from './action.js';
