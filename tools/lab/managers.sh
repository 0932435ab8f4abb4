# shellcheck shell=bash
# shellcheck disable=SC2016 # single quotes hold commands for a machine
# For a case with three package managers: n1 uses apt, n2 dnf and n3 zypper. Source it after debian.sh.
# The RPMs of the distribution are stand-ins. They have the programs of Debian's fence-agents, under the package names
# of RHEL, and fence-agents-all requires its exact version of them. What they need is installed by dpkg.
MANAGED='n1 n2 n3'
repo=$LAB_DIR/shared/repo
dnf='dnf -y --refresh --releasever 9' zypper='zypper --non-interactive --no-gpg-checks'

# each FUNCTION ARGUMENT... calls it for all three at once, with the node as the first argument.
each() {
	local n pid pids=() failed=
	for n in $MANAGED; do
		"$1" "$n" "${@:2}" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || failed=yes; done
	[ -z "$failed" ] || wrong "\"$1\" has failed on a node; see above"
}

fails() {
	echo "$*"
	exit 1
}

# pack_commit COMMIT FOLDER links FOLDER to the packages of that commit. They are kept in the lab's cache.
pack_commit() {
	local kept clone=$TMP/source
	kept=$(dirname "$("$LAB" base)")/packages-of-$1
	if [ ! -d "$kept" ]; then
		git clone -q "$SOURCE" "$clone" && git -C "$clone" checkout -q "$1" && make -s -C "$clone" build &&
			HAOBOX_PACK_LEVEL=0 "$clone/tools/pack" "$("$clone/tools/version")" "$kept.$$" "$(uname -m)=$clone/bin/haobox" &&
			mv -T "$kept.$$" "$kept" || wrong "$1 cannot be packed"
	fi
	ln -s "$kept" "$2"
}

# prepare_managers gives each node the repository, and no other.
prepare_managers() {
	offer_debian fence-agents
	dpkg-deb --raw-extract "$LAB_DIR"/shared/packages/fence-agents_*.deb "$TMP/theirs" || wrong "Debian's fence-agents cannot be unpacked"
	mkdir "$repo"
	each must 'rm /etc/dpkg/dpkg.cfg.d/99mmdebstrap # which leaves manual pages out
		echo "deb [trusted=yes] file:/lab/repo ./" >/etc/apt/sources.list
		mkdir -p /etc/rpm /etc/yum.repos.d /etc/zypp/repos.d /usr/share/man/man8; echo "%_dbpath /var/lib/rpm" >/etc/rpm/macros
		printf "[lab]\nname=lab\nbaseurl=file:///lab/repo\ngpgcheck=0\nautorefresh=1\n" | tee /etc/{yum.repos.d,zypp/repos.d}/lab.repo
		echo "Dpkg::Use-Pty false;" >>/etc/apt/apt.conf.d/lab'
}

index() {
	(cd "$repo" && apt-ftparchive packages . >Packages && createrepo_c --quiet --no-database --general-compress-type gz .) ||
		wrong "the repository has no index"
}
publish() { cp "$1"/haobox{,-bin,-fence,-fence-agents}[-_][0-9]*.{deb,rpm} "$repo/" 2>/dev/null; index; } # 0.3.0 has only two of them
withdraw_ours() { rm "$repo"/haobox*; }

# publish_theirs VERSION
publish_theirs() {
	sed -i "s/^Version: .*/Version: $1/" "$TMP/theirs/DEBIAN/control"
	dpkg-deb -Znone --build "$TMP/theirs" "$repo" >/dev/null || wrong "Debian's fence-agents cannot be packed"
	cat >"$TMP/spec" <<-END
		Name: fence-agents-all
		Version: $1
		Release: 1
		Summary: x
		License: none
		BuildArch: noarch
		AutoReqProv: no
		Provides: /bin/sh, fence-agents = $1
		Requires: fence-agents-zvm = $1-1, fence-agents-ibmz >= $1-1
		%description
		%package -n fence-agents-zvm
		Summary: x
		AutoReqProv: no
		%description -n fence-agents-zvm
		%package -n fence-agents-ibmz
		Summary: x
		AutoReqProv: no
		%description -n fence-agents-ibmz
		%install
		mkdir -p %{buildroot} && cd $TMP/theirs
		cp --parents usr/sbin/fence_zvmip usr/sbin/fence_ibmz usr/share/man/man8/fence_zvmip.* usr/share/man/man8/fence_ibmz.* %{buildroot}
		%files
		%files -n fence-agents-zvm
		/usr/sbin/fence_zvmip
		/usr/share/man/man8/fence_zvmip.*
		%files -n fence-agents-ibmz
		/usr/sbin/fence_ibmz
		/usr/share/man/man8/fence_ibmz.*
	END
	rpmbuild -bb --quiet --define "_topdir $TMP/top" --define "_rpmdir $repo" --define '__os_install_post %{nil}' "$TMP/spec" >"$TMP/log" 2>&1 ||
		wrong "the stand-ins cannot be built: $(tail -n 1 "$TMP/log")"
	index
}

# by_manager NODE APT DNF ZYPPER runs one of the three commands.
by_manager() {
	case $1 in
	n1) must "$1" "apt-get -qq update; $2" ;;
	n2) must "$1" "$3" ;;
	n3) must "$1" "$4" ;;
	esac
	sed "s/^/$1: /" "$TMP/out.$1"
}

add() { by_manager "$1" "apt-get -y install ${*:2}" "$dnf install ${*:2}" "$zypper install ${*:2}"; }
update() { by_manager "$1" 'apt-get -y --with-new-pkgs upgrade' "$dnf upgrade" "$zypper update"; }

# reinstall_theirs NODE: the distribution's agents come from the node's own package manager.
reinstall_theirs() {
	if [ "$1" = n1 ]; then add n1 fence-agents; else must "$1" 'rm /usr/sbin/fence_{zvmip,ibmz}' && add "$1" fence-agents-all; fi
}

# take_names NODE and give_back NODE PACKAGE... have the commands of docs/guides/install.md.
take_names() {
	by_manager "$1" 'apt-get -y install haobox-fence-agents' "$dnf install --best --allowerasing haobox-fence-agents" \
		"$zypper install -- haobox-fence-agents -fence-agents-zvm -fence-agents-ibmz"
}
give_back() {
	local rest=${*:2}
	if [[ $rest == *haobox-fence-agents* ]]; then
		rest=${rest/haobox-fence-agents/}
		by_manager "$1" 'apt-get -y purge haobox-fence-agents' "$dnf --setopt clean_requirements_on_remove=0 swap haobox-fence-agents fence-agents-zvm" \
			"$zypper install -- fence-agents-zvm fence-agents-ibmz -haobox-fence-agents"
	fi
	by_manager "$1" "apt-get -y purge $rest" "HAOBOX_PURGE=yes $dnf remove $rest" "HAOBOX_PURGE=yes $zypper remove $rest"
}

# has NODE PACKAGE VERSION
has() { if [ "$1" = n1 ]; then must n1 "dpkg-query -W $2 | grep -w '$3\$'"; else must "$1" "rpm -q $2-$3"; fi; }
has_theirs() { if [ "$1" = n1 ]; then has n1 fence-agents "$2"; else has "$1" fence-agents-all "$2"; fi; }

# verify NODE: the files of both sides are as they were packed, and nothing that they require is missing.
verify() {
	if [ "$1" = n1 ]; then
		# One at a time: tools/findings/dpkg-verify-mixes-up-a-diverted-link.sh
		must n1 '! dpkg -l | awk "/^ii +(haobox|fence-agents)/ {print \$2}" | xargs -n 1 dpkg --verify 2>&1 | grep .'
	else
		must "$1" 'rpm -q fence-agents-all; rpm -Va'
	fi
}

# all_owned NODE: each link to the binary belongs to a package, and the distribution's fence_ack_manual is in its place.
all_owned() {
	local query='rpm -qf'
	[ "$1" != n1 ] || query='dpkg -S'
	must "$1" "$query \$(find /usr/sbin -lname haobox) >/dev/null; [ -f /usr/sbin/fence_ack_manual ]; [ ! -L /usr/sbin/fence_ack_manual ]"
}
