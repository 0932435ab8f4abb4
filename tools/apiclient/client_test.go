//go:build linux && apiclient

package apiclient

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	_ "github.com/oapi-codegen/runtime" // The generated client needs it; this keeps it in go.mod.

	"github.com/haobox/haobox/applets/ricci/nodetest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const conf = `<cluster name="c" config_version="1"><logging to_syslog="no"/><fence_daemon post_join_delay="0"/>
<cman two_node="1" expected_votes="1"/><clusternodes>
<clusternode name="n1" nodeid="1"><fence><method name="m"><device name="z" port="G1"/></method></fence></clusternode>
<clusternode name="n2" nodeid="2"><fence><method name="m"><device name="z" port="G2"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="z" agent="fence_zvmip" ipaddr="127.0.0.1" ipport="PORT"
disable_ssl="1" login="me" passwd="fence-hush"/></fencedevices>
<rm><service name="web"><script name="web" file="/etc/init.d/web"/></service></rm></cluster>`

// startLuci runs the real command, and returns a client with the token of an administrator.
func startLuci(t *testing.T, on *nodetest.Node) *ClientWithResponses {
	const state = "/var/lib/luci"
	check(t, os.MkdirAll(on.Root+state, 0o700))
	add := on.Command(t.Context(), "luci", "--set-password", "ann", "--admin")
	add.Stdin = strings.NewReader("user-hush\n")
	check(t, add.Run())
	token, err := on.Command(t.Context(), "luci", "--add-token", "ann").Output()
	check(t, err)

	luci := on.Command(t.Context(), "luci", "--listen", "127.0.0.1:0", "--cert-names", "127.0.0.1")
	out, err := luci.StdoutPipe()
	check(t, err)
	check(t, luci.Start())
	t.Cleanup(func() { _ = luci.Wait() }) // The end of the test kills it.
	line, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(on.Read(state + "/certs/host.pem")))
	c, err := NewClientWithResponses(regexp.MustCompile(`https://\S+`).FindString(line)+"api/v1",
		WithHTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}),
		WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
			r.Header.Set("Authorization", "Bearer "+string(bytes.TrimSpace(token)))
			return nil
		}))
	check(t, err)
	return c
}

// same returns what the client has read. It fails if a field was lost, because the description lacks it, or was
// made up, because the description requires it.
func same[T any](t *testing.T, read *T, body []byte) T {
	t.Helper()
	if read == nil {
		t.Fatalf("luci has answered %s", body)
	}
	again, err := json.Marshal(read)
	check(t, err)
	var sent, kept any
	check(t, json.Unmarshal(body, &sent))
	check(t, json.Unmarshal(again, &kept))
	if fmt.Sprint(sent) != fmt.Sprint(kept) {
		t.Errorf("luci has sent\n%sand the client has read\n%s", body, again)
	}
	return *read
}

func TestGeneratedClient(t *testing.T) {
	t.Parallel()
	ctx, network := t.Context(), nodetest.New(t)
	zvm := network.StartZVM("me:fence-hush", "G1", "G2")
	var nodes []*nodetest.Node
	var hosts Hosts
	for _, id := range []string{"1", "2"} {
		n := network.Add("n"+id, strings.Replace(conf, "PORT", zvm.Port, 1))
		zvm.Logon("G" + id)
		n.Join()
		n.Run("haobox", "status", "--wait-for", "web=started")
		nodes = append(nodes, n)
		hosts.Nodes = append(hosts.Nodes, Host{Name: n.Name, Host: &n.Host, Password: nodetest.Password,
			Fingerprint: regexp.MustCompile(`[0-9a-f]{64}`).FindString(n.Run("ricci", "--fingerprint"))})
	}
	c := startLuci(t, nodes[0])

	imported, err := c.ImportClusterWithResponse(ctx, hosts)
	check(t, err)
	same(t, imported.JSON200, imported.Body)
	var clusters *ListClustersReply
	nodetest.Eventually(t, func() string { return "two nodes in " + string(clusters.Body) }, func() bool {
		clusters, err = c.ListClustersWithResponse(ctx, nil)
		check(t, err)
		return same(t, clusters.JSON200, clusters.Body)[0].NodesJoined == 2
	})
	nodes[1].AwaitProofs()

	asked, err := c.NodeStopWithResponse(ctx, "c", nil, NodeStopJSONRequestBody{Node: "n1"})
	check(t, err)
	if got := same(t, asked.JSONDefault, asked.Body); got.Question == nil || !nodes[0].Runs("web") {
		t.Errorf("without a confirmation: %+v", got)
	}
	moved, err := c.ServiceMoveWithResponse(ctx, "c", nil, ServicePlacement{Service: "web", Node: new("n2")})
	check(t, err)
	same(t, moved.JSON200, moved.Body)
	if !nodes[1].Runs("web") {
		t.Error("web does not run on n2")
	}

	config, err := c.ConfigGetWithResponse(ctx, "c", nil)
	check(t, err)
	file := same(t, config.JSON200, config.Body)
	db := `<service name="db"><script name="db" file="/etc/init.d/db"/></service></rm>`
	for i, changes := range []bool{true, false} {
		applied, err := c.ConfigApplyWithResponse(ctx, "c", nil,
			ConfigApplyJSONRequestBody{Xml: strings.Replace(file.Xml, "</rm>", db, 1), Base: new(file.Version + i)})
		check(t, err)
		if got := same(t, applied.JSON200, applied.Body); got.Changed != changes || got.Version != 2 {
			t.Errorf("attempt %d: %s", i, applied.Body)
		}
	}
	nodes[0].Run("haobox", "status", "--wait-for", "db=started")

	health, err := c.ClusterHealthWithResponse(ctx, "c", nil)
	check(t, err)
	if got := same(t, health.JSON200, health.Body); !got.Quorate || len(got.Services) != 2 {
		t.Errorf("the health is %s", health.Body)
	}
	status, err := c.ClusterStatusWithResponse(ctx, "c", nil)
	check(t, err)
	same(t, status.JSON200, status.Body)
	for _, subject := range []string{"web", "node:n2"} {
		why, err := c.ClusterWhyWithResponse(ctx, "c", &ClusterWhyParams{Subject: subject})
		check(t, err)
		same(t, why.JSON200, why.Body)
	}
	plan, err := c.ClusterPlanWithResponse(ctx, "c", &ClusterPlanParams{Event: "kill n2"})
	check(t, err)
	same(t, plan.JSON200, plan.Body)
	timeline, err := c.NodeTimelineWithResponse(ctx, "c", nil)
	check(t, err)
	same(t, timeline.JSON200, timeline.Body)
	audit, err := c.SearchAuditWithResponse(ctx, &SearchAuditParams{Words: new("service.move web")})
	check(t, err)
	if len(same(t, audit.JSON200, audit.Body)) == 0 {
		t.Error("the audit log does not have the move")
	}
}
