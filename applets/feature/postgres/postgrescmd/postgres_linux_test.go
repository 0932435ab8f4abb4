package postgrescmd_test

import (
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// nodeWith returns a node that has only one file.
func nodeWith(t *testing.T, file, text string) platform.Env {
	t.Helper()
	applets.UseFeatures()
	env := host.Env()
	env.FS = host.NewFS(t.TempDir())
	if err := env.FS.MkdirAll(path.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := platformtest.WriteFile(env.FS.Path(file), text, 0o600); err != nil {
		t.Fatal(err)
	}
	return env
}

// The handler of the core would store any value, and would not wait for the servers.
func TestFeature_HandlesTheSecretOfADatabase(t *testing.T) {
	t.Parallel()
	env := nodeWith(t, config.Path, `<cluster name="c" config_version="1">
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes>
<rm><service name="db" copies="all"><postgres name="db" data="/db" password="secret:db"/></service></rm></cluster>`)
	var in clusterops.SecretValue
	in.Name, in.Value = "db", "pässword"
	table := nodeapi.Table(clusterops.Local{Node: daemon.NewConfigApply(env)})
	_, err := clusterops.SetSecret.Run(t.Context(), table, in, rpc.Dialog{User: "root"})
	if rpc.CodeOf(err) != rpc.Invalid || !strings.Contains(err.Error(), "printable ASCII") {
		t.Errorf("got %v, want the refusal of the password", err)
	}
}

// Data that the core does not find would keep their guard forever.
func TestFeature_ListsGuardedData(t *testing.T) {
	t.Parallel()
	env := nodeWith(t, "/var/lib/haobox/postgres/0.json",
		`{"data":"/db","name":"db","service":"db-data","node":"n1","was_primary":true}`)
	all := catalog.Guarded(env.FS)
	if len(all) != 1 {
		t.Fatalf("got %d folders, want 1", len(all))
	}
	if x := all[0]; x.Data != "/db" || x.Service != "db-data" || x.Node != "n1" || !x.WasPrimary {
		t.Errorf("got %+v", x)
	}
}
