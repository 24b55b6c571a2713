import { get, prefix, put, toText } from '../../../src/index.js';
import type { Method } from '../../../src/store/transport.js';
import type { Peer, World } from '../../../src/testing/index.js';
import { parseFacts, textOf } from '../history/facts.js';
import { lostRequestMs, rejectedAfterLoss, requestHit } from '../history/injected-faults.js';
import type { Facts } from '../history/record.js';
import type { Fault, Rejection, ProbeEffect } from './faults.js';
import type { Frontend } from './frontend.js';

/** The run into which faults are injected. */
export interface FaultContext {
  readonly world: World;
  readonly frontend: Frontend;
  readonly ttlMs: number;
  /** Returns the client that currently occupies a slot. */
  readonly peerAt: (slot: number) => Peer;
  /** Replaces a crashed client with a new one after a delay. */
  readonly replace: (slot: number, afterMs: number) => void;
  /**
   * Records that a client's leases are about to end early, or that it cannot know how much time has passed.
   */
  readonly onEarlyRevoke: (peer: Peer) => void;
  /** Checks whether a client's clocks are ahead of the World, which must catch up before the client runs again. */
  readonly isComputing: (peer: Peer) => boolean;
  /** Records an injected fault in the history. */
  readonly record: (what: string, facts: Facts) => void;
  /** Returns the client that has granted a lease. */
  readonly ownerOf?: (lease: bigint) => Peer | undefined;
  /** Takes a snapshot. @returns a function that restores it */
  readonly save?: () => () => void;
  /** Schedules an action after a delay. */
  readonly later: (afterMs: number, undo: () => void) => void;
}

/** Injects a fault. */
export function injectFault(fault: Fault, context: FaultContext): void {
  const { world, later } = context;
  if (!('by' in fault)) return injectStoreFault(fault, context);
  if (fault.do === 'atProbe') return injectAtProbe(fault, context);
  const peer = context.peerAt(fault.by);
  if (peer.activity === 'crashed') return;
  switch (fault.do) {
    case 'pause':
    case 'suspend':
    case 'stall':
      return stop(fault.do, peer, fault.forMs, context);
    case 'partition': {
      const { blocks, refuses, member } = fault;
      const endpoint = member === undefined ? {} : { endpoint: endpointOf(world, member) };
      world.partition(peer, { blocks, refuses, ...endpoint });
      return later(fault.forMs, () => world.heal(peer, endpoint));
    }
    case 'slow':
      world.latency(peer, { requestMs: [0, fault.upToMs], replyMs: [0, fault.upToMs] });
      return later(fault.forMs, () => world.latency(peer, {}));
    case 'far':
      world.latency(peer, { requestMs: fault.roundTripMs / 2, replyMs: fault.roundTripMs / 2 });
      return later(fault.forMs, () => world.latency(peer, {}));
    case 'lagWatches':
      world.lagWatches(peer, [0, fault.upToMs]);
      return later(fault.forMs, () => world.lagWatches(peer, 0));
    case 'staleTerms':
      world.staleTerms(peer);
      return later(fault.forMs, () => world.heal(peer));
    case 'crash':
      world.crash(peer);
      return context.replace(fault.by, fault.forMs);
    case 'killThread':
      return world.killThread(peer);
    case 'jumpWall':
      world.jumpWall(peer, fault.ms);
      if (fault.ms < 0) jumpedBack(peer, context);
      return;
    case 'breakStreams':
      return world.breakStreams(peer, fault.kind);
    case 'expire':
      return endLeases(peer, fault.stalledLeader, context);
    case 'compactUnderWatches':
      return void world.compactUnderWatches(peer);
    case 'loseRequest':
    case 'loseReply':
    case 'repeat':
    case 'delayRequest':
    case 'delayReply':
      return injectRequestFault(fault, peer, context);
    case 'deny':
    case 'rotatePassword':
      return rejectAfterLoss(fault, peer, context);
  }
}

function injectStoreFault(fault: Exclude<Fault, { readonly by: number }>, context: FaultContext): void {
  const { world, frontend, later } = context;
  switch (fault.do) {
    case 'dropEvents':
      frontend.eventLosses.add(fault);
      return later(fault.forMs, () => frontend.eventLosses.delete(fault));
    case 'stallDispatcher':
      return stallDispatcher(fault.forMs, context);
    case 'restore': {
      const restore = context.save?.();
      return later(fault.forMs, () => {
        restore?.();
        if (fault.compacts) compact(world);
      });
    }
    case 'resend':
    case 'etcdErrors':
    case 'reorder':
      frontend.start(fault);
      return later(fault.forMs, () => frontend.stop(fault));
    case 'silence': {
      const endpoint = endpointOf(world, fault.member);
      world.silence(endpoint);
      return later(fault.forMs, () => world.wake(endpoint));
    }
    case 'lagMember': {
      const endpoint = endpointOf(world, fault.member);
      world.lagMember(endpoint, fault.ms, { readsStale: fault.readsStale });
      return later(fault.forMs, () => world.lagMember(endpoint, 0));
    }
    case 'noSpace':
      world.engine.noSpace = true;
      return later(fault.forMs, () => void (world.engine.noSpace = false));
    case 'compact':
      return compact(world);
    case 'leaderChange':
      return world.leaderChange();
  }
}

function stallDispatcher(forMs: number, context: FaultContext): void {
  const { kvs } = context.world.engine.execute('get', get(prefix('conclave/queue/')));
  const turn = kvs.find(({ key }) => toText(key).endsWith('/live/turn'));
  // The name of a worker starts with its lease.
  const [lease] = turn ? textOf(parseFacts(toText(turn.value)), 'worker').split('-') : [];
  const peer = lease === undefined ? undefined : context.ownerOf?.(BigInt(`0x${lease}`));
  if (peer) stop('stall', peer, forMs, context);
}

function endpointOf({ endpoints }: World, member: number): string {
  return endpoints[member % endpoints.length]!;
}

/** Writes a key first, because etcd rejects a second compaction at the same revision. */
function compact(world: World): void {
  const { noSpace } = world.engine;
  world.engine.noSpace = false;
  world.engine.execute('put', put('\0here', ''));
  world.engine.noSpace = noSpace;
  world.compact();
}

function stop(how: 'pause' | 'suspend' | 'stall', peer: Peer, forMs: number, context: FaultContext): void {
  const { world, later } = context;
  // A process can be paused during a stall.
  const { activity } = how === 'stall' ? peer : (peer.thread?.runtime ?? peer);
  if (activity !== 'running') return;
  const since = world.now() - context.ttlMs;
  world[how](peer);
  if (how === 'stall') context.record('stall begins', { client: peer.name, forMs });
  later(forMs, () => {
    world.resume(peer);
    if (context.isComputing(peer)) world.stall(peer);
    if ((resumesAt.get(peer) ?? -Infinity) >= since) context.onEarlyRevoke(peer);
  });
}

/** The time at which each client's wall clock was last set back. */
const resumesAt = new WeakMap<Peer, number>();

/** A machine whose wall clock is set back while it sleeps cannot detect that it slept. */
function jumpedBack(peer: Peer, { world, onEarlyRevoke }: FaultContext): void {
  resumesAt.set(peer, world.now());
  onEarlyRevoke(peer);
}

/** Ends a client's leases, regardless of how recently they were renewed. */
function endLeases(peer: Peer, isStalledLeader: boolean, { world, onEarlyRevoke }: FaultContext): void {
  const { leases } = world.engine.execute('leaseList', {});
  const own = leases.filter((lease) => peer.transport.leases.has(lease));
  if (own.length === 0) return;
  onEarlyRevoke(peer);
  if (isStalledLeader) return world.stalledLeaderRevokes(peer);
  peer.isDisturbed = true; // as with World's own faults, the leak check waits for the session's deadline
  for (const lease of own) world.engine.expireLease(lease);
}

type RequestFault = Omit<Extract<Fault, { readonly nth: number }>, 'at' | 'by'>;

function injectRequestFault(fault: RequestFault, peer: Peer, { world, record }: FaultContext): void {
  const { method, nth, isSilent, lateMs } = fault;
  // A renewal is not a separate request, so it cannot be duplicated or reordered.
  const isLate = fault.do === 'repeat' || fault.do === 'delayRequest';
  const what = isLate && method === 'keepAlive' ? 'loseReply' : fault.do;
  let matched = 0;
  const recordHit = (): true => {
    if (++matched === nth) record(requestHit, { client: peer.name, ...durationsOf({ ...fault, do: what }) });
    return true;
  };
  const target = { method, nth, isSilent, where: recordHit };
  if (what === 'loseRequest') world.dropRequest(peer, target);
  else if (what === 'delayReply') world.delayReply(peer, { ...target, ms: lateMs });
  else if (what === 'loseReply' || method === 'keepAlive') world.dropReply(peer, target);
  else {
    const late = { ...target, method: method satisfies Method, ms: lateMs };
    if (what === 'repeat') world.repeatRequest(peer, late);
    else world.delayRequest(peer, late);
  }
}

/** Returns the facts of a `requestHit`. */
function durationsOf({ do: what, isSilent, lateMs }: RequestFault): Facts {
  if (what === 'delayReply') return { awaitsMs: lateMs, forMs: lateMs };
  if (what === 'delayRequest') return { awaitsMs: isSilent ? lateMs : 0, forMs: lateMs };
  const awaitsMs = isSilent ? lostRequestMs : 0;
  return { awaitsMs, forMs: Math.max(awaitsMs, what === 'repeat' ? lateMs : 0) };
}

function rejectAfterLoss(fault: Rejection, peer: Peer, context: FaultContext): void {
  const { world, later } = context;
  const { afterLossAt, isSilent, forMs } = fault;
  if (afterLossAt === undefined) return reject(fault, peer, context);
  const holdBackError = (): true => {
    const awaitsMs = isSilent ? lostRequestMs : 0;
    context.record(requestHit, { client: peer.name, awaitsMs, forMs: awaitsMs });
    // Otherwise the client would retry before the next time step.
    world.partition(peer, { blocks: 'replies' });
    later(0, () => {
      context.record(rejectedAfterLoss, { client: peer.name, probe: afterLossAt, forMs });
      reject(fault, peer, context);
      world.heal(peer);
    });
    return true;
  };
  const arm = (): void => {
    trap.cancel();
    world.dropReply(peer, { method: 'txn', isSilent, where: holdBackError });
  };
  const trap = world.onProbe(afterLossAt, arm, { client: peer });
  later(Infinity, () => trap.cancel());
}

function reject(fault: Rejection, peer: Peer, { world, later, record }: FaultContext): void {
  if (fault.do === 'deny') {
    world.deny(peer, fault.prefix);
    later(fault.forMs, () => world.allow(peer, fault.prefix));
  } else {
    world.rotatePassword(peer);
    record('password', { client: peer.name, isCurrent: false });
    later(fault.forMs, () => {
      world.updatePassword(peer);
      record('password', { client: peer.name, isCurrent: true });
    });
  }
}

/**
 * Injects a fault once, when the client in the slot next passes the probe. After a crash, that is the
 * replacement client.
 */
function injectAtProbe(fault: Extract<Fault, { readonly do: 'atProbe' }>, context: FaultContext): void {
  const { by, probe, effect } = fault;
  const trap = context.world.onProbe(probe, (peer) => {
    if (peer !== context.peerAt(by) || peer.activity !== 'running') return;
    trap.cancel();
    context.record(`sudden ${effect}`, { by, probe, forMs: fault.forMs });
    applyEffect(effect, fault, peer, context);
  });
  context.later(Infinity, () => trap.cancel());
}

function applyEffect(
  effect: ProbeEffect,
  { by, forMs }: { readonly by: number; readonly forMs: number },
  peer: Peer,
  context: FaultContext,
): void {
  const { world, later } = context;
  switch (effect) {
    case 'crash':
      world.crash(peer);
      return context.replace(by, forMs);
    case 'pause':
    case 'stall':
      return stop(effect, peer, forMs, context);
    case 'partition':
      world.partition(peer);
      return later(forMs, () => world.heal(peer));
    case 'expire':
      return endLeases(peer, false, context);
    case 'breakWatch':
      return world.breakStreams(peer, 'watch');
    case 'loseReply':
    case 'delayRequest':
    case 'repeat':
      return injectRequestFault(
        { do: effect, method: 'txn', nth: 1, isSilent: false, lateMs: forMs },
        peer,
        context,
      );
  }
}
