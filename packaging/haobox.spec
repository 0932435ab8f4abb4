# This builds without a network from the archive of "make source", which has the modules in it.
# tools/pack uses it too: it defines "staged", a folder from tools/stage with a binary for any machine.

# The binary is static and stripped, and the manual pages are compressed.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

%bcond_without selinux
# The first version that has haobox-bin. tools/pack reads this line too.
%global split 0.3.0+20270104122000
%{!?go_version:%global go_version %(go env GOVERSION | grep -o '[0-9][0-9.]*' | head -n 1)}
%global policy /usr/share/selinux/packages/haobox.cil

# The other packages have links to the binary.
%define needs_binary Requires: haobox-bin = %{version}, /usr/sbin/haobox

Name: haobox
Version: 0.4.1
Release: 1%{?dist}
Summary: High availability on IBM Z
License: Apache-2.0
Group: System/Daemons
URL: https://github.com/haobox/haobox
Source0: haobox-%{version}.tar.gz
ExclusiveArch: s390x x86_64 ppc64le
%if 0%{?suse_version}
BuildRequires: golang(API) >= 1.26
%else
BuildRequires: golang >= 1.26
%endif
BuildRequires: checkpolicy
BuildRequires: make
AutoReqProv: no
%{needs_binary}
Recommends: corosync >= 3
# SLES 15 has corosync 2. Not Requires: a machine that only runs luci needs no corosync.
Conflicts: corosync < 3
Recommends: (haobox-selinux if selinux-policy-targeted)
# It brings /etc/init.d, for the init scripts of RHEL 6.
Recommends: chkconfig
Suggests: haobox-fence
Suggests: logrotate
# Not cman: dlm, which GFS2 needs, conflicts with everything that provides it.
Provides: luci = %{version}
Provides: modclusterd = %{version}
Provides: rgmanager = %{version}
Provides: ricci = %{version}

%description
Haobox keeps services available on IBM Z, and anywhere Linux runs. It has
the commands and daemons of the Red Hat cluster suite, resource agents for
rgmanager and Pacemaker, and a quorum disk. Corosync is the cluster engine.
No daemon starts before haobox-cluster.target is enabled.

%package bin
Summary: Static binary that all haobox packages share
Group: System/Daemons
AutoReqProv: no
# Older versions of that package have the binary.
Conflicts: haobox < %{version}
Provides: bundled(golang) = %{go_version}
# BEGIN: written by go test -run TestDeps_Licences ./internal/sourcelint -update
License: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND ISC AND MIT
Provides: bundled(golang(github.com/antchfx/xpath)) = 1.3.9
Provides: bundled(golang(github.com/aymanbagabas/go-udiff)) = 0.4.2
Provides: bundled(golang(github.com/coreos/go-oidc/v3)) = 3.22.0
Provides: bundled(golang(github.com/coreos/go-systemd/v22)) = 22.7.0
Provides: bundled(golang(github.com/digitalocean/go-libvirt)) = 0.0.0~20261013170128~efbbdf578ac8
Provides: bundled(golang(github.com/fxamacker/cbor/v2)) = 2.10.0
Provides: bundled(golang(github.com/go-jose/go-jose/v4)) = 4.1.9
Provides: bundled(golang(github.com/goccy/go-yaml)) = 1.19.2
Provides: bundled(golang(github.com/godbus/dbus/v5)) = 5.2.4
Provides: bundled(golang(github.com/jackc/pgx/v5)) = 5.13.0
Provides: bundled(golang(github.com/mdlayher/packet)) = 1.2.0
Provides: bundled(golang(github.com/mdlayher/socket)) = 0.8.0
Provides: bundled(golang(github.com/mdlayher/vsock)) = 1.4.0
Provides: bundled(golang(github.com/moby/ipvs)) = 1.1.0
Provides: bundled(golang(github.com/moby/sys/mountinfo)) = 0.7.3
Provides: bundled(golang(github.com/sirupsen/logrus)) = 1.9.4
Provides: bundled(golang(github.com/urfave/cli/v2)) = 2.27.7
Provides: bundled(golang(github.com/vishvananda/netlink)) = 1.3.1
Provides: bundled(golang(github.com/vishvananda/netns)) = 0.0.5
Provides: bundled(golang(github.com/x448/float16)) = 0.8.4
Provides: bundled(golang(github.com/xrash/smetrics)) = 0.0.0~20240521201337~686a1a2994c1
Provides: bundled(golang(golang.org/x/crypto)) = 0.58.0
Provides: bundled(golang(golang.org/x/net)) = 0.62.0
Provides: bundled(golang(golang.org/x/oauth2)) = 0.38.0
Provides: bundled(golang(golang.org/x/sync)) = 0.24.0
Provides: bundled(golang(golang.org/x/sys)) = 0.49.0
Provides: bundled(golang(golang.org/x/term)) = 0.47.0
Provides: bundled(golang(golang.org/x/text)) = 0.43.0
Provides: bundled(golang(golang.org/x/time)) = 0.16.0
Provides: bundled(golang(mvdan.cc/sh/v3)) = 3.14.1
# END

%description bin
This is the one program behind all commands and agents of haobox. The package
adds no account and no service. The other packages link to it.

%package fence
Summary: Fence agents for z/VM, IBM Z and KVM
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
%{needs_binary}

%description fence
These agents make sure that a node on IBM Z or KVM is off. They are for
Pacemaker and dlm_controld, and have names that no other package uses, such
as fence_zvmip_haobox.

%package fence-agents
Summary: Fence agents of haobox in place of the distribution's
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
%{needs_binary}
Requires: haobox-fence = %{version}
# Without a version, this satisfies fence-agents-all, whichever version that asks for.
Provides: fence-agents-ibmz
Provides: fence-agents-zvm
Conflicts: fence-agents-ibmz
Conflicts: fence-agents-zvm

%description fence-agents
With this package, fence_zvmip, fence_zvm and fence_ibmz are the agents of
haobox, and they stay so when the distribution updates its agents. Install
haobox-fence instead to have both.

%package fence-ack-manual
Summary: Command of haobox in place of the distribution's fence_ack_manual
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
%{needs_binary}
Requires: haobox = %{version}

%description fence-ack-manual
This is the RHEL 6 command that confirms that a node is off. Some
distributions have a program of the same name. Without this package, use
"haobox fence confirm".

%package ksys
Summary: PowerHA scripts for the KSYS daemon
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
%{needs_binary}

%description ksys
PowerHA calls these scripts to keep the KSYS daemon of IBM VM Recovery
Manager available. They are in /opt/IBM/ksys/samples/pha.

%package selinux
Summary: Policy module for clusters on z/VM with SELinux
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
Requires: haobox = %{version}
Requires(post,preun): policycoreutils

%description selinux
This module lets dlm_controld ask fenced, which GFS2 needs, and run our fence
agents. It lets Apache serve files of a GFS2 file system that has no labels.
With Debian's policy, corosync needs it to start.

%package sim
Summary: Simulators of z/VM and PowerHA for trials
Group: System/Daemons
BuildArch: noarch
AutoReqProv: no
%{needs_binary}

%description sim
Smapid simulates z/VM systems with their SMAPI servers, and phasim the
commands of AIX, RSCT and PowerHA. Production nodes do not need them.

%prep
%if %{undefined staged}
%setup -q
%endif

%build
%if %{undefined staged}
export GOFLAGS=-mod=vendor GOPROXY=off GOTOOLCHAIN=local
tools/stage staged
install -m 644 vendor/modules.txt staged/haobox-bin/usr/share/doc/haobox-bin/
%endif

%install
staged=%{?staged}%{!?staged:staged}
mkdir -p "$RPM_BUILD_ROOT"
for part in "$staged"/haobox*; do
	{
		# Folders that other packages may have as well, and ours.
		find "$part" -type d -printf '/%%P\n' | sort |
			sed -nE -e 's#^/etc/cluster$#%%attr(0750,root,root) &#' -e '\#/(haobox|haobox-bin|ocf|cluster|needrestart|IBM)(/|$)#s/^/%%dir /p'
		find "$part" ! -type d -printf '/%%P\n' | sort |
			sed -e 's#^/etc/#%%config(noreplace) &#' -e 's#.*/copyright$#%%license &#'
	} >"${part##*/}.files"
	cp -a "$part/." "$RPM_BUILD_ROOT"
done
%if %{with selinux}
install -D -m 644 "$staged/haobox/usr/share/doc/haobox/examples/haobox.te" "$RPM_BUILD_ROOT/usr/share/doc/haobox-selinux/haobox.te"
echo '%%doc /usr/share/doc/haobox-selinux' >>haobox-selinux.files
%endif
# script SECTION COUNT EVENT OTHER: RPM tells a script how many versions there are.
script() {
	echo "if [ \"\$1\" = $2 ]; then event=$3; else event=$4; fi" | cat - "$staged/$3.sh" >$1.sh
}
script post 1 installed updated
script preun 0 removing ''
script postun 0 removed ''

%post -f post.sh

%preun -f preun.sh

%postun -f postun.sh

%triggerpostun -- haobox < %{split}
# Those versions made this link in a script. It stays if haobox-fence-ack-manual, which has the second file, now owns it.
if [ "$(readlink /usr/sbin/fence_ack_manual)" = haobox ] && [ ! -L /usr/share/bash-completion/completions/fence_ack_manual ]; then
	unlink /usr/sbin/fence_ack_manual
fi

%triggerin -- chkconfig
/usr/sbin/haobox node install --init-scripts || :

%triggerun -- chkconfig
[ "$2" != 0 ] || /usr/sbin/haobox node uninstall --init-scripts || :

%post selinux
# 200 is the priority of modules that come from packages.
semodule -X 200 -i %{policy} ||
	echo 'haobox-selinux: the module is not loaded; add a policy, then run: semodule -X 200 -i %{policy}' >&2

%preun selinux
[ "$1" != 0 ] || semodule -X 200 -r haobox 2>/dev/null || :

%files -f haobox.files

%files bin -f haobox-bin.files

%files fence -f haobox-fence.files

%files fence-agents -f haobox-fence-agents.files

%files fence-ack-manual -f haobox-fence-ack-manual.files

%files ksys -f haobox-ksys.files

%if %{with selinux}
%files selinux -f haobox-selinux.files
%endif

%files sim -f haobox-sim.files

%changelog
* Tue Jan 05 2027 The haobox project <haobox@users.noreply.github.com> - 0.4.1-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.

* Tue Jan 05 2027 The haobox project <haobox@users.noreply.github.com> - 0.4.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.

* Sun Jan 03 2027 The haobox project <haobox@users.noreply.github.com> - 0.3.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.

* Thu Dec 31 2026 The haobox project <haobox@users.noreply.github.com> - 0.2.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.

* Sun Dec 27 2026 The haobox project <haobox@users.noreply.github.com> - 0.1.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.
