#!/usr/bin/env bash
# resource-agents 4.12.0 with Tomcat 10.1.60 (both Debian 12): catalina_pid is an optional parameter of
# ocf:heartbeat:tomcat. Without it, monitor says "not running" after a good start, and the stop
# returns 0 and leaves Tomcat running. A cluster would then start a second one elsewhere.
#
# Seen:
#   with catalina_pid: start 0, monitor 0, stop 0, no page
#   without: start 0, monitor 7, stop 0, hello
#
# So docs/guides/recipes.md says to set it.
# Run it as root on Debian 12. It needs util-linux, iproute2, procps, wget and default-jre-headless.
set -euo pipefail

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download resource-agents=1:4.12.0-2 \
		{tomcat10-common,tomcat10-user,libtomcat10-java}=10.1.60-1~deb12u1)
	for deb in "$dir"/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	unshare -mnpf --mount-proc bash "$0" "$dir"
	exit
fi

cd "$1"
mount -t tmpfs none /run
ip link set lo up
mkdir -p /run/resource-agents base/{logs,temp,webapps/ROOT}
cp -r usr/share/tomcat10/skel/conf base
echo hello >base/webapps/ROOT/index.html
export OCF_ROOT=$PWD/usr/lib/ocf OCF_RESOURCE_INSTANCE=web OCF_RESKEY_script_log=$PWD/log OCF_RESKEY_java_home=/usr/lib/jvm/default-java
export OCF_RESKEY_catalina_home=$PWD/usr/share/tomcat10 OCF_RESKEY_catalina_base=$PWD/base
export OCF_RESKEY_CRM_meta_timeout=120000 OCF_RESKEY_CRM_meta_interval=10000
run() { "$OCF_ROOT/resource.d/heartbeat/tomcat" "$1" >&2 && echo 0 || echo $?; }
cycle() { echo "start $(run start), monitor $(run monitor), stop $(run stop), $(wget -qO- --no-proxy 127.0.0.1:8080 || echo no page)"; }

with=$(OCF_RESKEY_catalina_pid=/run/tomcat.pid cycle)
without=$(cycle)
printf '%s\n' "with catalina_pid: $with" "without: $without"
if [ "$with" != "start 0, monitor 0, stop 0, no page" ] || [ "$without" != "start 0, monitor 7, stop 0, hello" ]; then
	echo "changed: the agent does not need catalina_pid, or it fails with it too" >&2
	exit 1
fi
