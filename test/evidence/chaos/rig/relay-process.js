// Relays connections between network namespaces. The parent hands over servers that listen in the parent's
// namespace, and this process connects to the targets from its own. It exits with its parent.
import { connect } from 'node:net';

/** @typedef {import('node:net').Socket} Socket */

process.on('message', (/** @type {{ host: string, port: number }} */ target, /** @type {any} */ server) => {
  server.on('connection', (/** @type {Socket} */ near) => relay(near, connect(target.port, target.host)));
  process.send?.('listening');
});
process.on('disconnect', () => process.exit());

/** @param {Socket} near @param {Socket} far */
function relay(near, far) {
  for (const [from, to] of /** @type {const} */ ([
    [near, far],
    [far, near],
  ])) {
    from.setNoDelay(true);
    from.on('error', () => {}); // 'close' follows
    from.on('close', () => {
      if (!to.destroyed) to.resetAndDestroy();
    });
    from.pipe(to);
  }
}
