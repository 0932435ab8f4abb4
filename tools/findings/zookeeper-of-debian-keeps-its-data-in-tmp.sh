#!/usr/bin/env bash
# zookeeper 3.8.0-11+deb12u2 (Debian 12): the package creates /var/lib/zookeeper, with the link myid that a server
# expects in its data directory. But its zoo.cfg has dataDir=/tmp/zookeeper, so a shared disk on /var/lib/zookeeper
# gets no data. A move away and back hides that, because the first node still has its /tmp.
#
# Seen:
#   in /var/lib/zookeeper: myid
#   the transaction log: /tmp/zookeeper/version-2/log.1
#
# So "haobox service add" also names the files that a server writes below /tmp, and the recipe sets dataDir.
# Run it as root on Debian 12. It needs util-linux, iproute2 and default-jre-headless.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d -p /var/tmp)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download {zookeeper,libzookeeper-java}=3.8.0-11+deb12u2 \
		lib{slf4j,dropwizard-metrics,snappy,netty,commons-cli,commons-io}-java)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc bash "$0" "$dir"
	exit
fi

cd "$1"
mount -t tmpfs none /tmp
mount --bind var/lib /var/lib
ip link set lo up
jars=(usr/share/java/{zookeeper,zookeeper-jute,slf4j-api,metrics-core,snappy-java,commons-cli,commons-io,netty-*}.jar)
CLASSPATH=$(IFS=: && echo "${jars[*]}")
export CLASSPATH
java -Dzookeeper.admin.enableServer=false org.apache.zookeeper.server.quorum.QuorumPeerMain \
	etc/zookeeper/conf_example/zoo.cfg >server.log 2>&1 &
for _ in $(seq 20); do
	sleep 1
	if java org.apache.zookeeper.ZooKeeperMain -server 127.0.0.1 create /order 42 >client.log 2>&1; then break; fi
done
home=$(ls /var/lib/zookeeper) log=$(find /tmp /var/lib -name 'log.*')
printf '%s\n' "in /var/lib/zookeeper: $home" "the transaction log: $log"
if [ "$home; $log" != "myid; /tmp/zookeeper/version-2/log.1" ]; then
	tail server.log client.log >&2
	echo "changed: the package keeps its data elsewhere" >&2
	exit 1
fi
