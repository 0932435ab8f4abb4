# shellcheck shell=bash
# For cases that run apt on the machines, which have no way to Debian's mirrors.

# offer_packages SUITE PACKAGE...: apt on each machine can install those packages of that Debian, with what they need.
offer_packages() {
	local base n deb apt=$TMP/apt repo=$LAB_DIR/shared/packages kept archives
	base=$("$LAB" base)
	kept=$(dirname "$base")/packages-$1
	archives=$kept/archives-$(cksum <<<"$base ${*:2}" | cut -d ' ' -f 1)
	mkdir -p "$apt/sources" "$repo" "$kept/lists/partial" "$archives/partial"
	for n in "$base"/etc/apt/sources.list "$base"/etc/apt/sources.list.d/*; do
		if [ -s "$n" ]; then sed "s/\b${LAB_SUITE:-$1}\b/$1/g" "$n" >"$apt/sources/${n##*/}"; fi
	done
	# Cases that run side by side share that folder, and the lock of dpkg in the base.
	apt=(flock "${base%/*}/packages.lock" apt-get -qq -o "Dir::State::status=$base/var/lib/dpkg/status" -o "Dir::State::lists=$kept/lists" -o "Dir::Cache=$kept"
		-o "Dir::Cache::archives=$archives" -o "Dir::Etc::sourceparts=$apt/sources" -o Dir::Etc::sourcelist=/dev/null -o APT::Sandbox::User=root)
	"${apt[@]}" update && "${apt[@]}" autoclean && "${apt[@]}" install --download-only --reinstall --no-install-recommends "${@:2}" ||
		wrong "${*:2} of $1 cannot be downloaded"
	for deb in "$archives"/*.deb; do
		n=$(tr -d % <<<"${deb##*/}")
		cp "$deb" "$repo/$n"
		dpkg-deb -f "$deb"
		printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$n" "$(stat -c %s "$deb")" "$(sha256sum <"$deb" | cut -d ' ' -f 1)"
	done >>"$repo/Packages"
	for n in $NODES; do
		on "$n" sh -c 'rm -f /etc/apt/sources.list.d/*; echo "deb [trusted=yes] file:/lab/packages ./" >/etc/apt/sources.list
			echo "Dpkg::Options { --force-unsafe-io; --force-confold; };" >/etc/apt/apt.conf.d/lab
			mkdir -p /usr/share/man/man1 # The machines have no manual pages, but Java puts links there.
			echo debconf debconf/frontend select Noninteractive | debconf-set-selections; apt-get -qq update' ||
			wrong "$n does not take the packages"
	done
}
