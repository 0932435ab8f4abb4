#!/usr/bin/env bash
# zypper 1.14 (Debian 12): one command replaces a package with another that conflicts with it, and has the same file.
# zypper removes the old package first, in a transaction of its own, so the file is missing for a moment.
#
# Seen:
#   before theirs is installed, the agent is missing
#   before ours is installed, the agent is missing
#
# So docs/guides/install.md says to change one node at a time.
# Run it as root, with the packages rpm and zypper. It installs only into a temporary folder.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
for pair in theirs:ours ours:theirs; do
	name=${pair%:*}
	cat >spec <<-END
		Name: $name
		Version: 1
		Release: 1
		Summary: x
		License: MIT
		BuildArch: noarch
		Conflicts: ${pair#*:}
		%description
		%install
		mkdir -p %{buildroot} && echo $name >%{buildroot}/agent
		%pre -p <lua>
		local log = io.open("/seen", "a")
		log:write("before $name is installed, the agent is ", posix.stat("/agent") and "there\n" or "missing\n")
		log:close()
		%files
		/agent
	END
	rpmbuild -bb --quiet --define "_topdir $dir" spec >/dev/null 2>&1
done
run() { zypper --root "$dir/root" --non-interactive --no-gpg-checks "$@" >said 2>&1 || { cat said; exit 2; }; }
mkdir root
run addrepo --type plaindir "$dir/RPMS/noarch" here
run install theirs
run install -- ours -theirs
cat root/seen
if ! grep -q 'ours .* missing' root/seen; then
	echo "changed: the file is there all the time" >&2
	exit 1
fi
