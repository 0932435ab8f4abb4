//go:build linux

package luci

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

// times repeats a text, with a new number for each #.
func times(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "#", strconv.Itoa(i)))
	}
	return b.String()
}

func confOf(version, nodes int, rm string) *xmldoc.Document {
	const format = `<cluster name="c" config_version="%d"><clusternodes>%s</clusternodes>` +
		`<fencedevices><fencedevice name="d" agent="fence_x"/></fencedevices><rm>%s</rm></cluster>`
	node := `<clusternode name="n#"><fence><method name="m"><device name="d"/></method></fence></clusternode>`
	return must(config.Parse("cluster.conf", fmt.Appendf(nil, format, version, times(nodes, node), rm)))
}

func TestCheckSize(t *testing.T) {
	t.Parallel()
	resource := "\n  " +
		`<fs name="data#" device="/dev/mapper/vg#-data" mountpoint="/srv/#" fstype="ext4" force_unmount="1"/>`
	if doc := confOf(1, 32,
		times(1000, `<service name="s#">`+strings.Repeat(resource, 5)+"</service>\n")); checkSize(doc) != nil {
		t.Errorf("a real cluster: %v", checkSize(doc))
	}
	manyNodes := "<cluster><clusternodes>" + times(257, "<clusternode/>") + "</clusternodes></cluster>"
	for want, doc := range map[string]*xmldoc.Document{
		"256 bytes in its name":  confOf(1, 1, `<service name="`+strings.Repeat("x", 256)+`"/>`),
		"bytes in one attribute": confOf(1, 1, `<service a="`+strings.Repeat("x", maxAttr)+`"/>`),
		"bytes in its path":      confOf(1, 1, times(50, `<script name="deep#">`)+times(50, `</script>`)),
		"5001 children":          confOf(1, 1, times(5001, `<a/>`)),
		"1001 elements inside":   confOf(1, 1, `<service>`+times(1001, `<a/>`)+`</service>`),
		"17 actions":             confOf(1, 1, `<fs>`+times(17, `<action/>`)+`</fs>`),
		"257 nodes":              must(xmldoc.Parse("f", []byte(manyNodes))),
		"pairs of a node":        confOf(1, 256, times(800, `<service/>`)),
		"bytes, and":             confOf(1, 1, "<!--"+strings.Repeat("x", sizelimit.LuciConfig.Max())+"-->"),
		"and comments":           confOf(1, 1, strings.Repeat("<?a?>", maxParts)),
	} {
		if err := checkSize(doc); !holds(fmt.Sprint(err), []string{want, "use ccs"}) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// hostile makes luci manage the cluster "c", whose nodes send conf and the outputs of operations.
func (c *console) hostile(nodes int, conf *atomic.Pointer[xmldoc.Document], results map[string]string) {
	config := newTLS()
	batch := func(r *ricci.Request) ricci.Module {
		vars := ricci.Vars{ricci.Bool("success", true)}
		switch r.Batch.Modules[0].Requests[0].Function {
		case "get_cluster.conf":
			vars = append(vars, ricci.XML("cluster.conf", conf.Load().Root))
		case "get":
			line := xmldoc.NewElement("logentry", "msg", strings.Repeat("<", 50_000))
			vars = append(vars, ricci.Elements("log_entries", line, line))
		}
		return ricci.Module{Responses: []ricci.Response{{Vars: vars}}}
	}
	address := nodetest.Attacker(c.t, config, "c", batch, func(r rpc.Request) *rpc.Reply {
		switch version := conf.Load().Root.Get("config_version"); {
		case r.Operation != nodeview.Watch.Name:
			return nodetest.Output(results[r.Operation])
		case string(r.Input) == `{"known":"`+version+`"}`:
			return nodetest.Output("{}")
		default:
			return nodetest.Output(`{"tag":"` + version + `","status":{"cluster":"c","member":true,"quorate":true,` +
				`"config_version":` + version + results[r.Operation] + "}}")
		}
	})
	rec := record{Name: "c"}
	for i := range nodes {
		rec.Nodes = append(rec.Nodes,
			Node{Name: fmt.Sprint("n", i), Host: "127.0.0.1", Port: address.(*net.TCPAddr).Port,
				Fingerprint: trust.ID(config.Certificates[0].Certificate[0])})
	}
	check(c.t, c.save("clusters", "c", rec))
	c.settle("c", func(*status.Status) bool { return true })
}

// multiplying returns a file and results that are within luci's limits, and made to be repeated.
func multiplying() (*xmldoc.Document, map[string]string) {
	name, long := strings.Repeat("&amp;", maxName-5), strings.Repeat("<", 100_000)
	rm := `<resources><ip address="` + name + `">` +
		times(maxActions, `<action name="a#" depth="0" timeout="1" interval="1"/>`) +
		`</ip></resources><service name="web">` + times(2, `<script file="f" name="#`+name+`">`) +
		times(300, `<ip ref="`+name+`"/>`) +
		times(2, `</script>`) + `</service>` + times(100, `<service name="#`+name+`"/>`)
	parameters := times(1500, `<parameter name='p#'><content default='x'/></parameter>`)
	return confOf(1, maxNodes, rm), map[string]string{
		nodeview.Watch.Name: `,"services":[{"name":"web","reason":"` + long + `"}],"problems":[` + times(2000, "{},") +
			`{}],"nodes":[` +
			times(maxNodes-1, `{"name":"n#","state":"online"},`) + `{}]`,
		nodeview.Timeline.Name: "[" + times(500, `{"node":"x#","kind":"#"},`) + `{"text":"` + long + `"}]`,
		clusterops.GetWhy.Name: `{"service":{"decisions":[{"candidates":[` + times(5000, "{},") +
			`{"node":"` + long + `"}]}]}}`,
		clusterops.GetPlan.Name:    `{"decisions":[` + strings.Repeat("null,", 100_000) + `{}]}`,
		clusterops.GetHistory.Name: `[` + times(3000, `{"version":#},`) + `{"command":"` + long + `"}]`,
		nodeview.Doctor.Name:       "[" + times(3000, `{"text":"#"},`) + "{}]",
		nodeview.FenceHistory.Name: "[" + times(3000, "{},") + "{}]",
		clusterops.GetFences.Name: `{"devices":[` + times(maxNodes, `{"node":"n#"},`) +
			`{"node":"n0","device":"d","state":"failed","detail":"` + long + `"}]}`,
		nodeview.FenceAgent.Name: `{"params":[` + times(5000, "{},") + "{}]}",
		nodeview.ResourceAgents.Name: `{"x":"<resource-agent name='x'><parameters>` + parameters +
			`</parameters></resource-agent>"}`,
	}
}

// clusterPages has an address for each route that shows a cluster.
func clusterPages() []string {
	all := []string{"/", "/cluster/", "/cluster/c/?if=kill&node=n0", "/cluster/c/?q=" + strings.Repeat("+", 20_000)}
	names := map[string]string{"nodes": "n0", "fences": "d", "services": "web", "versions": "1",
		"configure": "general",
		"edit":      "fence?type=fence_x"}
	for _, to := range routes() {
		if method, rest, is := strings.Cut(to.pattern, "/cluster/{cluster}/"); is && method != "POST " {
			tab, _, _ := strings.Cut(rest, "/")
			all = append(all, "/cluster/c/"+strings.NewReplacer("{$}", "", "{name}", names[tab]).Replace(rest))
		}
	}
	return all
}

// TestHostileNode_Memory counts all that a page allocates, garbage too.
func TestHostileNode_Memory(t *testing.T) {
	const most = 200 << 20 // two thirds of the limit
	c, conf := loneConsole(t), new(atomic.Pointer[xmldoc.Document])
	doc, results := multiplying()
	check(t, checkSize(doc))
	conf.Store(doc)
	c.hostile(2, conf, results)
	b := c.as(root)
	for _, to := range clusterPages() {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		res := must(b.client.Get(b.address(to)))
		size := must(io.Copy(io.Discard, res.Body))
		res.Body.Close()
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; took > most || size > maxPage {
			t.Errorf("%.40s allocates %d MiB for a page of %d KiB", to, took>>20, size>>10)
		}
	}
	b.open("/cluster/c/").sees("page would be too large").open("/cluster/c/?q=web").sees("web on n255")

	conf.Store(confOf(2, 1, `<service name="`+strings.Repeat("x", 300)+`"/>`))
	b.open("/cluster/c/versions").awaits("Version 2 of the configuration is not shown", "300 bytes in its name")
	conf.Store(confOf(3, 1, ""))
	b.awaits("Version 3", "!not shown")
}

// TestInTurn_Pages: a browser's request goes through the queue of its cluster.
func TestInTurn_Pages(t *testing.T) {
	c := newConsole(t)
	queue := make(slots) // It has no room, so the test sees who enters and leaves.
	must(c.register("c", nil)).viewing.queue = queue
	var queued atomic.Bool
	go func() {
		for {
			select {
			case place := <-queue:
				queued.Store(true)
				queue <- place
			case <-t.Context().Done():
				return
			}
		}
	}()
	c.as("ann", access.View).open("/cluster/c/")
	if !queued.Load() {
		t.Error("the page has not waited for its turn")
	}
}

// TestInTurn counts the requests for one cluster that run while all of them hang. A viewer takes no place of an
// operator, whatever the method, and a body that does not come takes none at all.
func TestInTurn(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		role, method, pattern string
		slowBody              bool
		extra, want           int
	}{
		{"viewer", "GET", "/nodes", false, 0, admissionPlaces},
		{"viewer", "GET", "/nodes", false, 1, admissionPlaces / 2},
		{"viewer", "GET", "/nodes", false, 99, 1},
		{"viewer", "GET", "/logs", false, 0, 1},
		{"viewer", "GET", "/versions/{name}", false, 0, 1},
		{"viewer", "POST", "/dismiss", false, 0, admissionPlaces},
		{"viewer", "POST", "/dismiss", true, 0, 0},
		{"owner", "POST", "/upload", true, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{
				view: &snapshot{}, extraPlaces: tc.extra,
				viewing: newAdmission(), reading: newAdmission(), posting: newAdmission(),
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			slow, _ := io.Pipe()
			defer slow.Close()
			var running atomic.Int64
			start := func(role, method, pattern string, slowBody bool) int {
				to := inTurn(
					route{pattern: pattern, serve: func(*request) error { running.Add(1); <-ctx.Done(); return nil }})
				req := httptest.NewRequestWithContext(ctx, method, "/", nil)
				if slowBody {
					req.Body = slow
				}
				r := (*Server)(nil).newRequest(nil, req)
				r.scope.c, r.user = c, &user{Role: role}
				go to.serve(r)
				synctest.Wait()
				return int(running.Load())
			}
			for range 20 {
				start(tc.role, tc.method, tc.pattern, tc.slowBody)
			}
			start("operator", "GET", "/logs", false)
			if got := start("operator", "POST", "/service-action", false); got != tc.want+2 {
				t.Errorf("%+v: %d run, with two of the operator", tc, got)
			}
		})
	}
}

// FuzzConsole sends anything to luci's port, inside TLS and instead of it.
func FuzzConsole(f *testing.F) {
	f.Add([]byte("GET /cluster/c/ HTTP/1.1\r\nHost: h\r\nCookie: a=b\r\n\r\n"), true)
	f.Add([]byte("POST /login HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\n"+
		"Transfer-Encoding: chunked\r\n\r\n9\r\nnext=//%z\r\n0\r\n\r\n"), true)
	f.Add([]byte("\x16\x03\x01\x00\x04\x01\xff\xff\xff"), false)
	f.Fuzz(func(t *testing.T, data []byte, inside bool) {
		c := loneConsole(t)
		conn := platformtest.Dial(t, "tcp", strings.TrimPrefix(c.url, "https://"))
		if inside {
			secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
			check(t, secure.Handshake())
			conn = secure
		}
		answer := string(platformtest.Feed(t, conn, data))
		_, bad := http.ReadRequest(bufio.NewReader(bytes.NewReader(data)))
		// a panic leaves no answer
		if inside && bad == nil && answer == "" || strings.Contains(answer, "HTTP/1.1 500") {
			t.Errorf("luci answers %q", answer)
		}
		c.browser().open("/").sees("Username")
	})
}
