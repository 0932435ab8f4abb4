//go:build linux && system

package rgmanager

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// TestPrometheus_Scrape: the real server, set up as docs/guides/monitoring.md says, scrapes a real rgmanager.
// When that dies, it still knows the cluster.
func TestPrometheus_Scrape(t *testing.T) {
	t.Parallel()
	testskip.IfNoGuestProgram(t, "prometheus")
	l := newLab(t, 1, "", "").local()
	m := l.nodes[0]
	m.run("--metrics", "127.0.0.1:0")
	address := func(file, before string) (found string) {
		l.eventually(file+" has an address", func() error {
			text, _ := os.ReadFile(file)
			match := regexp.MustCompile(before + `(127\.0\.0\.1:[1-9]\d*)\D`).FindSubmatch(text)
			if match == nil {
				return fmt.Errorf("it has only:\n%s", text)
			}
			found = string(match[1])
			return nil
		})
		return found
	}
	guide := sh(t, "cat ../../../../docs/guides/monitoring.md")
	config := regexp.MustCompile(`(?m)^    rule_files:(.+\n)+`).FindString(guide)
	node := address(m.root+"/stderr", "metrics: http://")
	config = strings.NewReplacer(`"192.0.2.11:9611", "192.0.2.12:9611"`, `"`+node+`"`, "15s", "1s").Replace(config)
	l.write(l.dir+"/prometheus.yml", config+"    global: {evaluation_interval: 1s}\n", 0o644)
	l.write(l.dir+"/alerts.yml", sh(t, "cat ../../../../conf/alerts.yml"), 0o644)
	server := exec.CommandContext(t.Context(), "sh", "-c",
		`exec prometheus --config.file=$0/prometheus.yml --storage.tsdb.path=$0/data `+
			`--web.listen-address=127.0.0.1:0 2>$0/log`, l.dir)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	api := "http://" + address(l.dir+"/log", "address=") + "/api/v1/query"
	has := func(query string) {
		l.eventually("Prometheus has "+query, func() error {
			r, err := http.PostForm(api, map[string][]string{"query": {query}})
			if err != nil {
				return err
			}
			defer r.Body.Close()
			var answer struct{ Data struct{ Result []any } }
			if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || len(answer.Data.Result) != 1 {
				return fmt.Errorf("%s: %v, %v", r.Status, answer, err)
			}
			return nil
		})
	}
	has(`haobox:up{cluster="lab"} == 1`)
	m.kill(syscall.SIGKILL)
	has(`ALERTS{alertname="ClusterDown",cluster="lab"}`)
}
