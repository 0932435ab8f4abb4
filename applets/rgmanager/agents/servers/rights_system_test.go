//go:build linux && system

package servers

import (
	"os"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	netprobe "github.com/haobox/haobox/platform/probe"
	"github.com/haobox/haobox/platform/proc"
)

// TestReal_Postgres8RemovesNothingOfRoot: the user postgres can edit postgresql.conf, and so name any data folder.
func TestReal_Postgres8RemovesNothingOfRoot(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.Private(t, "/run")
	agentstest.SetUpNode(t)
	scratch(t, "/etc/postgresql")
	const roots = "/tmp/room/roots"
	agentstest.Put(t, roots+"/postmaster.pid", "1\n")
	agentstest.Run(t, "sh", "-ec", `cp /var/lib/postgresql/*/main/PG_VERSION $0
		echo "data_directory = '$0'" | tee -a /etc/postgresql/*/main/postgresql.conf`, roots)
	m := agents.Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: true}
	db := agentstest.Resource{T: t, Agent: agents.ConfineTo(m, "postmaster_user", Postgres(m.Kill, netprobe.Client{}))}
	db.Want(agents.Generic, "start")
	db.Says("Remove a stale lock file")
	if _, err := os.Stat(roots + "/postmaster.pid"); err != nil {
		t.Errorf("safety rule: %v", err)
	}
	db.Want(agents.OK, "stop")
}
