import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import java.util.concurrent.LinkedBlockingQueue;

/** Exercises the etcd at the URL in its argument through jetcd, and prints the results. */
public class JavaClient {
  public static void main(String[] args) throws Exception {
    try (Client etcd = Client.builder().endpoints(args[0]).build()) {
      keys(etcd);
      lock(etcd);
      election(etcd);
    }
  }

  static void keys(Client etcd) throws Exception {
    var kv = etcd.getKVClient();
    var key = bytes("greeting");
    var found = kv.get(key).get();
    System.out.println("get " + found.getKvs().get(0).getValue());

    var events = new LinkedBlockingQueue<WatchEvent>();
    var fromNext = WatchOption.builder().withRevision(found.getHeader().getRevision() + 1).build();
    try (var watcher = etcd.getWatchClient().watch(key, fromNext, response -> events.addAll(response.getEvents()))) {
      var txn = kv.txn()
          .If(new Cmp(key, Cmp.Op.EQUAL, CmpTarget.value(bytes("hello"))))
          .Then(Op.put(key, bytes("from Java"), PutOption.DEFAULT));
      System.out.println("txn " + txn.commit().get().isSucceeded());
      System.out.println("watch " + events.take().getKeyValue().getValue());
    }
  }

  static void lock(Client etcd) throws Exception {
    var leases = etcd.getLeaseClient();
    long first = leases.grant(60).get().getID();
    long second = leases.grant(60).get().getID();
    etcd.getLockClient().lock(bytes("report"), first).get();
    var next = etcd.getLockClient().lock(bytes("report"), second);
    System.out.println("renewed " + leases.keepAliveOnce(first).get().getTTL());
    System.out.println("second holds " + next.isDone());
    leases.revoke(first).get();
    System.out.println("second holds " + next.get().getKey().equals(bytes("report/" + Long.toHexString(second))));
  }

  static void election(Client etcd) throws Exception {
    var elections = etcd.getElectionClient();
    long lease = etcd.getLeaseClient().grant(60).get().getID();
    var leader = elections.campaign(bytes("poller"), lease, bytes("a")).get().getLeader();
    elections.proclaim(leader, bytes("b")).get();
    System.out.println("leader " + elections.leader(bytes("poller")).get().getKv().getValue());
    elections.resign(leader).get();
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }
}
