//go:build linux && system

package appdata

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/platform/host"
)

func TestReceive_InstallsOnlyTheNewestData(t *testing.T) {
	dir, n := t.TempDir(), Node{Env: host.Env()}
	shell(t, dir, "truncate -s 16M disk; mkfs.ext4 -q disk; mkdir data; echo stale >data/db")
	m := attach(t, dir)
	write := func(script string) {
		t.Helper()
		err := m.Visit(t.Context(), n.Env, machine(), storage.Write, func(root string) error {
			shell(t, root, script)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	fetch := func() []Parcel {
		t.Helper()
		parcels, err := n.fetchAll(t.Context(), []Parcel{{Mount: m}})
		if err != nil {
			t.Fatal(err)
		}
		return parcels
	}
	write("echo 1 >db; chown 70 .; chmod 1733 .")
	parcels := fetch()
	write("echo 2 >db")
	if _, err := n.installAll(t.Context(), parcels); err == nil || !strings.Contains(err.Error(), "has changed") {
		t.Errorf("an outdated copy: %v", err)
	}
	shell(t, dir, "grep -x stale data/db; test ! -e "+stagingName+"; cp disk before")
	if _, err := n.installAll(t.Context(), fetch()); err != nil {
		t.Fatal(err)
	}
	got := shell(t, dir, "cmp disk before; ls -A data; cat data/db .haobox-*/data/db; stat -c '%u %a' data .haobox-*")
	if want := "db\n2\nstale\n70 1733\n0 700"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// What is only in the journal would be missing from the copy.
func TestReceive_RefusesTheDiskOfACrash(t *testing.T) {
	for _, fstype := range []string{"ext4", "xfs"} {
		dir := t.TempDir()
		shell(t, dir, `truncate -s 320M live; mkfs.`+fstype+` -q live; mkdir m; mount -o loop live m
echo 1 >m/db; sync m/db; cp live disk; umount m`)
		_, err := Node{Env: host.Env()}.fetchAll(t.Context(), []Parcel{{Mount: attach(t, dir)}})
		if err == nil || !strings.Contains(err.Error(), "start the service once") {
			t.Errorf("%s: %v", fstype, err)
		}
	}
}
