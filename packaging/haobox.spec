# This builds without a network from the archive of "make source", which has the modules in it.
# tools/pack uses it too: it defines "staged", a folder from tools/stage with a binary for any machine.

# The binary is static and stripped, and the manual pages are compressed.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

# The distribution's fence agents have these names too. RPM knows no diversions, and two owners of one path would
# make dnf remove fence-agents-all. So no package of ours owns them: a link is made while the name is free.
%global main_links fence_ack_manual
%global agent_links fence_zvm fence_zvmip fence_ibmz
%define link_free() for name in %*; do [ -L /usr/sbin/$name ] || [ -e /usr/sbin/$name ] || ln -s haobox /usr/sbin/$name || :; done
# "haobox install --force" has kept the other agent as NAME.before-haobox.
%define unlink_ours() for name in %*; do [ "$(readlink /usr/sbin/$name)" != haobox ] || mv /usr/sbin/$name.before-haobox /usr/sbin/$name 2>/dev/null || rm /usr/sbin/$name; done

%global policy /usr/share/selinux/packages/haobox.cil

Name: haobox
Version: 0.3.0
Release: 1%{?dist}
Summary: High availability on IBM Z in one static binary
License: Apache-2.0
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
Recommends: corosync >= 3
# SLES 15 has corosync 2. Not Requires: a machine that only runs luci needs no corosync.
Conflicts: corosync < 3
Recommends: (haobox-selinux if selinux-policy-targeted)
Suggests: haobox-fence-agents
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

%package fence-agents
Summary: Fence agents for z/VM, IBM Z and KVM
BuildArch: noarch
AutoReqProv: no
Requires: haobox = %{version}

%description fence-agents
These agents make sure that a node on IBM Z or KVM is off. Pacemaker and
dlm_controld find them by this package; fenced has them without it.

%package ksys
Summary: PowerHA scripts for the KSYS daemon
BuildArch: noarch
AutoReqProv: no
Requires: haobox = %{version}

%description ksys
PowerHA calls these scripts to keep the KSYS daemon of IBM VM Recovery
Manager available. They are in /opt/IBM/ksys/samples/pha.

%package selinux
Summary: Policy module for clusters on z/VM with SELinux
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
BuildArch: noarch
AutoReqProv: no
Requires: haobox = %{version}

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
install -m 644 vendor/modules.txt staged/haobox/usr/share/doc/haobox/
%endif

%install
staged=%{?staged}%{!?staged:staged}
mkdir -p "$RPM_BUILD_ROOT"
for package in haobox haobox-fence-agents haobox-ksys haobox-selinux haobox-sim; do
	rm -rf part
	cp -a "$staged/$package" part
	for name in %{main_links} %{agent_links}; do
		rm -f part/usr/sbin/$name
		page=part/usr/share/man/man8/$name.8
		if [ -e $page.gz ]; then mv $page.gz ${page}haobox.gz; fi
	done
	{
		# Folders that other packages may have as well, and ours.
		find part -type d | cut -c 5- | sort |
			sed -nE -e 's#^/etc/cluster$#%%attr(0750,root,root) &#' -e '\#/(haobox|ocf|cluster|needrestart|IBM)(/|$)#s/^/%%dir /p'
		find part ! -type d | cut -c 5- | sort | sed -e 's#^/etc/#%%config(noreplace) &#' -e 's#.*/copyright$#%%license &#'
	} >$package.files
	cp -a part/. "$RPM_BUILD_ROOT"
done
# script SECTION COUNT EVENT OTHER: RPM tells a script how many versions there are.
script() {
	echo "if [ \"\$1\" = $2 ]; then event=$3; else event=$4; fi" | cat - "$staged/scriptlet" >$1.sh
}
script post 1 installed updated
script preun 0 removing ''
script postun 0 removed ''
echo '[ "$1" != 0 ] || %{unlink_ours %{main_links}}' >>preun.sh

%post -f post.sh

%preun -f preun.sh

%postun -f postun.sh

%posttrans
%link_free %{main_links}

%posttrans fence-agents
%link_free %{agent_links}

%triggerpostun fence-agents -- fence-agents, fence-agents-zvm, fence-agents-ibmz
[ "$2" != 0 ] || %{link_free %{agent_links}}

%preun fence-agents
[ "$1" != 0 ] || %{unlink_ours %{agent_links}}

%post selinux
# 200 is the priority of modules that come from packages.
semodule -X 200 -i %{policy} ||
	echo 'haobox-selinux: the module is not loaded; install a policy, then run: semodule -X 200 -i %{policy}' >&2

%preun selinux
[ "$1" != 0 ] || semodule -X 200 -r haobox 2>/dev/null || :

%files -f haobox.files

%files fence-agents -f haobox-fence-agents.files

%files ksys -f haobox-ksys.files

%files selinux -f haobox-selinux.files

%files sim -f haobox-sim.files

%changelog
* Sun Jan 03 2027 The haobox project <haobox@users.noreply.github.com> - 0.3.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.

* Thu Dec 31 2026 The haobox project <haobox@users.noreply.github.com> - 0.2.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.

* Sun Dec 27 2026 The haobox project <haobox@users.noreply.github.com> - 0.1.0-1
- /usr/share/doc/haobox/CHANGELOG.md has what is new.
