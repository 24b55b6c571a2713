#!/bin/sh
# Prints the --bump-revision for restoring a snapshot now.
#
# Usage: etcdutl snapshot status --write-out=json FILE | ./revision-bump.sh
#
# Fencing tokens are revisions, so a restored cluster must continue above every revision that it has ever reached. A
# fixed bump does not ensure that: a second restore of the same snapshot would issue the same tokens again. With this
# bump, the cluster continues at the current Unix time multiplied by 100,000, whichever snapshot is restored. That is
# above all earlier revisions, because etcd writes far fewer than 100,000 per second, and it stays below 2^53.
set -eu

revision=$(sed -n 's/.*"revision":\([0-9][0-9]*\).*/\1/p')
if [ -z "$revision" ]; then
  echo 'revision-bump.sh: the input has no revision; pass the output of etcdutl snapshot status --write-out=json' >&2
  exit 1
fi

target=$(($(date +%s) * 100000))
if [ "$target" -le "$revision" ]; then
  echo "revision-bump.sh: the snapshot's revision $revision is not below $target; check this machine's clock" >&2
  exit 1
fi
echo $((target - revision))
