/**
 * The dashboard of `conclave ui` as an HTTP handler, to mount in your own service behind its authentication.
 *
 * @module conclave/ui
 */
export { createUi, type Ui, type UiOptions } from './ui.js';
export type { UiAction, UiTarget, UiTargetKind } from './action.js';
