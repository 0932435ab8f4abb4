#!/usr/bin/env bash
# Linux-PAM 1.5.2 (Debian 12): "unix_chkpwd USER chkexpiry" fails for an account that is open, if its password is
# younger than the minimum age (chage -m, PASS_MIN_DAYS). The status is 20, PAM_AUTHTOK_ERR.
#
# Seen:
#   open: 0    minimum age: 20    account expired: 13    must change: 12    inactive: 27
#
# So ricci and luci take 20 for an open account (internal/util/shadow). Otherwise a password that was set today
# would not work before tomorrow. Run it as root on Debian 12. It needs util-linux.
set -euo pipefail
version=1.5.2-6+deb12u3

if [ $# = 0 ]; then
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	(cd "$dir" && apt-get -qq -o APT::Sandbox::User=root download libpam-modules-bin="$version")
	dpkg-deb -x "$dir"/*.deb "$dir"
	unshare -m bash "$0" "$dir"
	exit
fi

cd "$1"
helper=$(find . -name unix_chkpwd)
echo 'ann:x:5000:5000::/:/bin/sh' >passwd
touch shadow
mount --bind passwd /etc/passwd
mount --bind shadow /etc/shadow
today=$(($(date +%s) / 86400))

# expect WHAT AGING STATUS: AGING are the fields of shadow(5) after the hash.
expect() {
	local status=0
	echo "ann:*:$2:" >shadow
	"$helper" ann chkexpiry </dev/null >/dev/null || status=$?
	echo "$1: $status"
	[ "$status" = "$3" ] || { echo "changed: it was $3" >&2 && exit 1; }
}
echo "libpam-modules-bin $version"
expect open "$today:0:99999:7::" 0
expect 'minimum age' "$today:7:99999:7::" 20
expect 'account expired' "$today:0:99999:7::1" 13
expect 'must change' '0:0:99999:7::' 12
expect inactive '100:0:1:7:1:' 27
