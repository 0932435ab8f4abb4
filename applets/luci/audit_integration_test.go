//go:build linux && (integration || system)

package luci

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/access"
)

// namedFirst reports whether the last action of the audit log had its name before it was done.
func (c *console) namedFirst() bool {
	var lines []auditEntry
	for text := range strings.Lines(string(must(c.Env.FS.ReadFile(c.auditFile())))) {
		var e auditEntry
		if json.Unmarshal([]byte(text), &e) == nil && e.ID != "" {
			lines = append(lines, e)
		}
	}
	return slices.ContainsFunc(lines, func(e auditEntry) bool {
		return e.ID == lines[len(lines)-1].ID && e.Step == actStep
	})
}

func TestAudit_NamesEverything(t *testing.T) {
	c := newConsole(t)
	var nodes []string
	for i := range 12 {
		nodes = append(nodes, fmt.Sprint("n", 10+i))
	}
	c.manageStopped(sample("c", nodes...), nodes[0])
	b := c.as("ann", access.RunNodes, access.Configure)
	b.send("POST", "/cluster/c/node-action", "do=stop&confirmed=1&name="+strings.Join(nodes, "&name="))
	b.editWeb(restarts, "3").click("Submit").apply()
	b.post("/cluster/c/versions/1", nil).apply()
	var log strings.Builder
	check(t, c.copyAudit(&log))
	want := []string{"Stop: " + strings.Join(nodes, ", "), `max_restarts=3`,
		`-<service name=\"web\"`, "! more"}
	if !holds(log.String(), want) {
		t.Errorf("want %q in:\n%s", want, &log)
	}
	b.open("/cluster/c/logs?q=node.stop").awaits("node.stop", `user "ann"`, "!config.store").
		click(nodes[0]).sees("The lines of "+nodes[0], "node.stop", "!config.store")
}
