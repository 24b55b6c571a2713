"""Exercises the etcd at the URL in its argument through python-etcd3, and prints the results."""

import sys
from urllib.parse import urlparse

import etcd3

url = urlparse(sys.argv[1])
with etcd3.client(url.hostname, url.port) as etcd:
    print("get", etcd.get("greeting")[0].decode())

    events, cancel = etcd.watch("leased")
    lease = etcd.lease(60)
    etcd.put("leased", "1", lease)
    print("renewed", lease.refresh()[0].TTL)
    lease.revoke()
    print("watch", type(next(events)).__name__, type(next(events)).__name__)
    cancel()

    print("txn", etcd.replace("greeting", "hello", "from Python"), etcd.replace("greeting", "hello", "again"))

    with etcd.lock("report") as lock:
        print("lock", lock.is_acquired())
    print("lock", lock.is_acquired())

    print("leader", etcd.status().leader.name)
