//go:build linux && (integration || system)

package riccihost

import (
	"io"
	"net"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/api"
)

// TestWorker_OwnView shows that ricci acts on what this node sees. Other nodes can make
// modclusterd say anything: here, that the services are the other way round.
func TestWorker_OwnView(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n := nodetest.New(t).Add("n1", `<cluster name="c" config_version="1"><logging to_syslog="no"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes><rm>
<service name="web"><script name="web" file="/etc/init.d/web"/></service>
<service name="db" autostart="0"><script name="db" file="/etc/init.d/db"/></service></rm></cluster>`)
	n.Join()
	n.Run("haobox", "status", "--wait-for", "web=started")
	check(os.MkdirAll(path.Dir(n.Root+api.ModclusterdSocket), 0o755))
	liar, err := net.Listen("unix", n.Root+api.ModclusterdSocket)
	check(err)
	defer liar.Close()
	go func() {
		for c, err := liar.Accept(); err == nil; c, err = liar.Accept() {
			_, _ = io.ReadFull(c, make([]byte, len("GET")))
			_, _ = io.WriteString(c, `<cluster name="forged">
<service name="db" running="true"/><service name="ghost" running="true"/></cluster>`)
			c.Close()
		}
	}()

	conn, err := net.Dial("unix", n.Root+workerSocket)
	check(err)
	defer conn.Close()
	worker := ricci.NewConn(conn)
	_, err = worker.Hello()
	check(err)
	do := func(function string, vars ...ricci.Var) ricci.Vars {
		t.Helper()
		a, err := worker.Do(ricci.Run("cluster", function, vars...))
		check(err)
		r, err := a.Batch.Response()
		check(err)
		return r.Vars
	}
	if name := do("status").XML("status").Get("name"); name != "forged" {
		t.Fatalf("ricci does not hear the lie: the cluster is %q", name)
	}
	do("start_service", ricci.String("servicename", "db"))
	if !n.Runs("db") {
		t.Error("db was not started")
	}
	do("stop_node", ricci.Bool("cluster_shutdown", true))
	if log := n.Read("/rgmanager.err"); n.Runs("web") || n.Runs("db") ||
		!strings.Contains(log, "Resource Groups Locked") {
		t.Errorf("the services were not locked and stopped:\n%s", log)
	}
	// A stop of the cluster is no decision about its services.
	do("start_node")
	n.Run("haobox", "status", "--wait-for", "web=started")
}
