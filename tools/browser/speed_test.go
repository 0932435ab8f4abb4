//go:build browser

package browser

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

// measure reports the median and the worst of what round returns.
func measure(b *testing.B, round func() time.Duration) {
	var all []float64
	for b.Loop() {
		all = append(all, round().Seconds()*1000)
	}
	slices.Sort(all)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(all[len(all)/2], "median-ms")
	b.ReportMetric(all[len(all)-1], "worst-ms")
}

// visitor makes a new TLS connection for each request.
func visitor() *http.Client {
	jar, _ := cookiejar.New(nil)
	return &http.Client{
		Jar: jar, Timeout: *patience,
		Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}
}

func loggedIn(b *testing.B, luci, password string) *http.Client {
	c := visitor()
	answer, err := c.PostForm(luci+"/login", url.Values{"username": {"admin"}, "password": {password}})
	check(b, err)
	answer.Body.Close()
	return c
}

// fetch waits until a page contains want, and returns the time of that request.
func fetch(b *testing.B, c *http.Client, address, want string) time.Duration {
	for end := time.Now().Add(*patience); time.Now().Before(end); time.Sleep(time.Second) {
		began := time.Now()
		if answer, err := c.Get(address); err == nil {
			page, _ := io.ReadAll(answer.Body)
			answer.Body.Close()
			if strings.Contains(string(page), want) {
				return time.Since(began)
			}
		}
	}
	b.Fatalf("%s does not show %q", address, want)
	return 0
}

func BenchmarkDemo(b *testing.B) {
	d := startDemo(b)
	c, u := loggedIn(b, d.luci, d.password), newUser(b, d)
	u.open(d.luci)
	u.logIn("admin", d.password)
	u.see("SHOP Healthy")
	b.Run("first page", func(b *testing.B) {
		measure(b, func() time.Duration { return fetch(b, c, d.luci, "ARCHIVE") })
	})
	b.Run("first page in Chromium", func(b *testing.B) {
		u.TB = b
		measure(b, func() time.Duration {
			time.Sleep(time.Second / 2)
			u.open(d.luci)
			took, err := time.ParseDuration(u.do("painted") + "ms")
			check(b, err)
			return took
		})
	})
	b.Run("command to screen", func(b *testing.B) {
		u.TB = b
		u.click("SHOP")
		turns := [][2]string{{"-Z", "mail is frozen"}, {"-U", "^(?!.*mail is frozen)"}}
		measure(b, func() time.Duration {
			time.Sleep(time.Second / 2)
			began := time.Now()
			u.shell("SHOP2", "clusvcadm "+turns[0][0]+" mail")
			u.do("drawn", turns[0][1])
			slices.Reverse(turns)
			return time.Since(began)
		})
	})
}

// BenchmarkPcsd asks for the only page that Debian's pcsd has: a static note that
// its web interface is not installed.
func BenchmarkPcsd(b *testing.B) {
	pcsd := exec.Command("unshare", "--mount", "--pid", "--kill-child", "sh", "-ec",
		"for d in /var/lib/pcsd /var/log/pcsd /run; do mount -t tmpfs none $d; done; "+
			"PCSD_BIND_ADDR=127.0.0.1 PCSD_PORT=12224 exec pcsd")
	check(b, pcsd.Start())
	defer pcsd.Wait()
	defer pcsd.Process.Kill()
	c := visitor()
	measure(b, func() time.Duration { return fetch(b, c, "https://127.0.0.1:12224/ui/", "pcs-web-ui") })
}

// BenchmarkThousandClusters runs the real luci. Its 3,000 nodes are played by this
// process, over TLS, and send 30 changes a second.
func BenchmarkThousandClusters(b *testing.B) {
	records := map[string][]byte{}
	for i := range 1000 {
		name := fmt.Sprint("cluster", i)
		records[name] = playCluster(b, name)
	}
	luci, pid := startLuci(b, records)
	c := loggedIn(b, luci, playedPassword)
	const everything = "10000 of 10000"
	fetch(b, c, luci, everything)
	began, busy := time.Now(), processorTime(b, pid)
	measure(b, func() time.Duration { time.Sleep(time.Second); return fetch(b, c, luci, everything) })
	b.ReportMetric(100*(processorTime(b, pid)-busy)/time.Since(began).Seconds(), "%core")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	check(b, err)
	peak, err := strconv.Atoi(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindStringSubmatch(string(status))[1])
	check(b, err)
	b.ReportMetric(float64(peak)/1024, "peak-MiB")
}

// processorTime is in seconds: utime and stime of proc_pid_stat(5).
func processorTime(b *testing.B, pid int) float64 {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	check(b, err)
	var user, system float64
	_, err = fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:15], " "), &user, &system)
	check(b, err)
	return (user + system) / 100
}

const playedPassword = "a thousand"

// startLuci runs a luci that has these records of clusters, and the user admin with playedPassword.
func startLuci(b *testing.B, records map[string][]byte) (address string, pid int) {
	state := b.TempDir()
	add := exec.Command(*haobox, "luci", "--state", state, "--set-password", "admin", "--admin")
	add.Stdin = strings.NewReader(playedPassword + "\n")
	check(b, add.Run())
	check(b, os.MkdirAll(state+"/clusters", 0o700))
	for name, record := range records {
		check(b, os.WriteFile(state+"/clusters/"+name+".json", record, 0o600))
	}
	out, pid := serve(b, "https://", "luci", "--state", state, "--listen", "127.0.0.1:0")
	return regexp.MustCompile(`https://[^/]+`).FindString(out), pid
}

// playCluster answers for three nodes with ten services, and returns luci's record
// of the cluster.
func playCluster(b *testing.B, name string) []byte {
	names := []string{name + "a", name + "b", name + "c"}
	conf := client.NewConfig(name, names).Root
	state := status.Status{
		Page: statuspage.Page{Cluster: name, Quorate: true, Complete: true}, Member: true, ConfigVersion: 1,
		RunningVersion: 1,
	}
	for _, n := range names {
		state.Nodes = append(state.Nodes, statuspage.Node{Name: n, State: "online", Fencing: "member"})
	}
	for i := range 10 {
		s := statuspage.ServiceRow{
			Name: fmt.Sprint("service", i), State: "started", Node: names[i%3], Since: time.Now(),
		}
		state.Services = append(state.Services, s)
		e := conf.Child("rm").Append(xmldoc.NewElement("service", "name", s.Name, "recovery", "relocate"))
		e.Append(xmldoc.NewElement("ip", "address", fmt.Sprint("192.0.2.", i+1)))
		e.Append(xmldoc.NewElement("script", "name", s.Name, "file", "/etc/init.d/"+s.Name))
	}
	watch := nodeview.Watch.Handle(func(_ context.Context, q nodeview.WatchQuery) (nodeview.News, error) {
		if q.Known != "" {
			time.Sleep(nodeview.WatchWait)
			if rand.IntN(10) > 0 {
				return nodeview.News{}, nil
			}
		}
		return nodeview.News{Tag: "t", Status: &state}, nil
	})
	return playNodes(b, name, names, rpc.Table{watch}, func(ricci.Call) ricci.Vars {
		return ricci.Vars{ricci.XML("cluster.conf", conf)}
	})
}

// playNodes answers the calls to the nodes of a cluster, and returns luci's record of it.
func playNodes(
	b *testing.B, cluster string, names []string, table rpc.Table, answer func(ricci.Call) ricci.Vars,
) []byte {
	config, _, err := transport.ServerTLS{Names: []string{cluster}}.Config(transport.Endpoint{})
	check(b, err)
	config.ClientAuth, config.NextProtos = tls.RequireAnyClientCert, []string{peer.Protocol}
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	check(b, err)
	b.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go playNode(conn.(*tls.Conn), cluster, table, answer)
		}
	}()
	var nodes []map[string]any
	for _, n := range names {
		nodes = append(nodes, map[string]any{"name": n, "host": "127.0.0.1", "port": l.Addr().(*net.TCPAddr).Port,
			"fingerprint": fmt.Sprintf("%x", sha256.Sum256(config.Certificates[0].Certificate[0]))})
	}
	record, err := json.Marshal(map[string]any{"name": cluster, "nodes": nodes})
	check(b, err)
	return record
}

func playNode(conn *tls.Conn, cluster string, table rpc.Table, answer func(ricci.Call) ricci.Vars) {
	defer conn.Close()
	if conn.Handshake() == nil && conn.ConnectionState().NegotiatedProtocol == peer.Protocol {
		peer.Serve(context.Background(), conn, rpc.Handler(table))
		return
	}
	c, a := ricci.NewConn(conn), ricci.Answer{Hello: ricci.Hello{Authenticated: true, Cluster: cluster}}
	for c.Send(a.Element()) == nil {
		e, err := c.Receive(sizelimit.RicciMessage)
		if err != nil {
			return
		}
		r, _ := ricci.ParseRequest(e)
		vars := append(answer(r.Batch.Modules[0].Requests[0]), ricci.Bool("success", true))
		a.Batch = &ricci.Batch{ID: 1, Modules: []ricci.Module{{Responses: []ricci.Response{{Vars: vars}}}}}
	}
}
