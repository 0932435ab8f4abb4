//go:build linux && system

package agents

import (
	"os"
	"testing"

	netprobe "github.com/haobox/haobox/platform/probe"
	"github.com/haobox/haobox/platform/proc"
)

// TestReal_Postgres8RemovesNothingOfRoot: the user postgres can edit postgresql.conf, and so name any data folder.
func TestReal_Postgres8RemovesNothingOfRoot(t *testing.T) {
	if !inside(t, false) {
		return
	}
	private(t, "/run")
	room(t)
	scratch(t, "/etc/postgresql")
	const roots = "/tmp/room/roots"
	put(t, roots+"/postmaster.pid", "1\n")
	sh(t, "sh", "-ec", `cp /var/lib/postgresql/*/main/PG_VERSION $0
		echo "data_directory = '$0'" | tee -a /etc/postgresql/*/main/postgresql.conf`, roots)
	m := Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: true}
	db := realResource{t: t, agent: confineTo(m, "postmaster_user", Postgres(m.Kill, netprobe.Client{}))}
	db.want(Generic, "start")
	db.says("Remove a stale lock file")
	if _, err := os.Stat(roots + "/postmaster.pid"); err != nil {
		t.Errorf("safety rule: %v", err)
	}
	db.want(OK, "stop")
}
