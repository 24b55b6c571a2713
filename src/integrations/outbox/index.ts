/**
 * A transactional outbox relay, which moves each row of a table in your database into a queue exactly once.
 *
 * @module conclave/outbox
 */
export type { OutboxId, OutboxOptions, OutboxRow } from './options.js';
export { relayOutbox } from './relay-outbox.js';
