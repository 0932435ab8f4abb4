#!/usr/bin/env bash
# resource-agents 4.12.0 with MariaDB 10.11 (both Debian 12): a monitor of ocf:heartbeat:mariadb after a demote
# publishes the server's position, and its stop does not take that back. So the next election counts the stopped server.
# With equal positions the server that runs gives the promotion score to the stopped one, and takes none.
#
# Seen:
#   promotion scores after the stop of n1: none
#   n1 is stopped (monitor 7), n2 runs (monitor 0)
#   promotion scores: n1
#
# So docs/guides/recipes.md has a switchover by hand for this agent.
# Run it as root on Debian 12. It needs util-linux. Pacemaker's commands are stand-ins that keep attributes in files.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	chmod 755 "$dir"
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download resource-agents=1:4.12.0-2 \
		mariadb-{server,server-core,client-core} liburing2 libaio1 libnuma1 libedit2 libbsd0 libncurses6)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnupf --kill-child --mount-proc bash "$0" "$dir"
	exit
fi

cd "$1"
mount -t tmpfs none /run
mount -t overlay -o "lowerdir=$PWD/usr:/usr" none /usr
mkdir /run/resource-agents /run/attributes sbin
cat >sbin/crm_attribute <<'END'
#!/bin/bash
node=$(uname -n) name=master-sql do=get
while [ $# != 0 ]; do
	case $1 in
	-N | --node) node=$2 && shift ;;
	-n | --name) name=$2 && shift ;;
	-v | -U | --update) do=set value=$2 && shift ;;
	-D | --delete) do=delete ;;
	esac
	shift
done
file=/run/attributes/$name.$node
case $do.${0##*/} in
set.*) echo "$value" >"$file" ;;
delete.*) rm -f "$file" ;;
get.attrd_updater) value=$(cat "$file" 2>/dev/null) && echo "name=\"$name\" host=\"$node\" value=\"$value\"" ;;
*) cat "$file" 2>/dev/null ;;
esac
END
chmod 755 sbin/crm_attribute
ln -s crm_attribute sbin/attrd_updater
ln -s crm_attribute sbin/crm_master
sed 's|^nobody:.*|nobody:x:65534:65534::/:/bin/sh|' /etc/passwd >passwd
mount --bind passwd /etc/passwd
export PATH=$PWD/sbin:$PATH HA_SBIN_DIR=$PWD/sbin OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=sql

# agent NODE ACTION prints the exit status.
agent() {
	hostname "$1"
	env OCF_RESKEY_{config="$PWD/$1/my.cnf",datadir="$PWD/$1/data",log="$PWD/$1/log",pid="$PWD/$1/pid",socket="$PWD/$1/socket"} \
		OCF_RESKEY_{user=nobody,group=nogroup,node_list="n1 n2",crm_feature_set=3.16.1} \
		OCF_RESKEY_CRM_meta_{promotable=true,master_max=1,clone_max=2,timeout=60000,interval=1000,notify_master_uname=" "} \
		"$OCF_ROOT/resource.d/heartbeat/mariadb" "$2" >>log 2>&1 && echo 0 || echo $?
}
scores() { find /run/attributes -name "master-sql.*" | sed "s/.*\.//" | sort | xargs | grep . || echo none; }

for n in n1 n2; do
	install -d -o nobody "$n"
	printf '[mysqld]\nskip-networking\nlog-bin\nserver-id=%s\n' "${n#n}" >"$n/my.cnf"
	mariadb-install-db --no-defaults --user=nobody --datadir="$PWD/$n/data" --auth-root-authentication-method=normal >>log 2>&1
	echo "set global gtid_slave_pos = '0-9-5';" >"$n/init.sql"
	echo "init-file=$PWD/$n/init.sql" >>"$n/my.cnf"
	agent "$n" start >/dev/null
done
export OCF_RESKEY_CRM_meta_notify_{type=pre,operation=demote,demote_uname=n1}
for action in promote notify demote monitor stop; do agent n1 "$action" >/dev/null; done
echo "promotion scores after the stop of n1: $(scores)"
seen="n1 is stopped (monitor $(agent n1 monitor)), n2 runs (monitor $(agent n2 monitor))"
echo "$seen"
echo "promotion scores: $(scores)"
if [ "$seen" != "n1 is stopped (monitor 7), n2 runs (monitor 0)" ] || [ "$(scores)" != n1 ]; then
	tail -n 20 log >&2
	echo "changed: the stopped server is not the only one with a score" >&2
	exit 1
fi
