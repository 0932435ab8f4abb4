//go:build linux && system

package inventory

import (
	"os/exec"
	"slices"
	"testing"

	"github.com/haobox/haobox/platform/host"
)

func TestPackages_Dpkg(t *testing.T) {
	t.Parallel()
	index, err := new(Packages).load(t.Context(), host.Env())
	if err != nil {
		t.Fatal(err)
	}
	if p := index.owners["/bin/getent"]; p == nil || !slices.Contains(index.config[p.source], "/etc/ld.so.conf") {
		t.Errorf("getent belongs to %+v", p)
	}
}

const installRPMs = `cat >spec <<'END'
Name: shop
Epoch: 2
Version: 1.0
Release: 3
Summary: x
License: MIT
BuildArch: noarch
%description
%package common
Summary: x
%description common
%install
install -D /dev/null %{buildroot}/usr/lib/systemd/system/shop.service
install -D /dev/null %{buildroot}/etc/store/a.conf
%files
/usr/lib/systemd/system/shop.service
%files common
%config /etc/store/a.conf
END
rpmbuild -bb --define "_topdir $PWD" spec && rpm --dbpath "$PWD/db" --justdb --nodeps -i RPMS/*/*.rpm`

func TestPackages_RPM(t *testing.T) {
	t.Parallel()
	install := exec.CommandContext(t.Context(), "sh", "-c", installRPMs)
	install.Dir = t.TempDir()
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	rpm := packageManagers[1]
	rpm.command = slices.Concat(rpm.command, []string{"--dbpath", install.Dir + "/db"})
	index, err := rpm.list(t.Context(), host.Env().Runner)
	p := index.owners["/lib/systemd/system/shop.service"]
	if err != nil || p == nil {
		t.Fatalf("%v: %+v", err, index)
	}
	if p.version != "2:1.0-3" || !slices.Equal(index.config[p.source], []string{"/etc/store/a.conf"}) {
		t.Errorf("the unit belongs to %+v, and the configuration is %v", p, index.config)
	}
}
