//go:build linux && (integration || system)

// Package commandtest tests the commands from outside, as processes on nodes with real daemons.
package commandtest

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/configtest"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// TestOthersAreNamed: each command names the other services that it interrupts, and the new ones ask first.
func TestOthersAreNamed(t *testing.T) {
	t.Parallel()
	n1, _ := startToChange(t)
	n1.run(0, "", "service set b require=service:a --yes")
	n1.run(0, "", "service move a n1 --yes")
	n1.Await("service:b n1 started", "clustat")
	n1.run(1, "", "service stop a", "b stops on n1", "nothing was done")
	n1.run(1, "n\n", "service restart a", "b restarts on n1", "nothing was done")
	n1.run(1, "", "service move a", "b moves from n1 to n2", "nothing was done")
	n1.run(0, "", "service show b", "started on n1")
	n1.run(0, "", "service restart b")
	n1.run(0, "y\n", "service move a n2", "b moves from n1 to n2", "a is running on n2")
	n1.Await("service:b n2 started", "clustat")
	var stderr bytes.Buffer
	cmd := n1.Command("clusvcadm", "-d", "a")
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || string(out) != "Local machine disabling service:a...Success\n" ||
		stderr.String() != "clusvcadm: warning: this also interrupts other services: b stops on n2\n" {
		t.Errorf("clusvcadm -d: %v, %q, %q", err, out, &stderr)
	}
}

// FuzzApply applies one edit after the other to a running cluster. Each is active on all nodes, or leaves them all as
// they were, and the daemons go on.
func FuzzApply(f *testing.F) {
	f.Add([]byte{
		configtest.ReaddressNode, 0, 1, 22, configtest.RenameNode, 0, 1, 2, configtest.AddNode, 0, 0, 3,
		configtest.ReaddressNode, 0, 2, 33, configtest.AddRing, 0, 0, 1, configtest.RemoveNode, 0, 2, 0,
	})
	f.Add([]byte{
		configtest.AddElement, 0, 0, 0, configtest.AddElement, 3, 1, 0, configtest.SetAttribute, 28, 1, 0,
		configtest.SetAttribute, 31, 0, 0, configtest.RemoveElement, 25, 0, 0, configtest.SetAttribute, 3, 0, 0,
	})
	f.Fuzz(func(t *testing.T, data []byte) {
		t.Parallel()
		n1, n2 := startToChange(t)
		const most = 12
		for i := 0; i < most && len(data) >= configtest.EditSize; i, data = i+1, data[configtest.EditSize:] {
			before := n1.parse(inForce(n1, n2))
			doc := before.Clone()
			configtest.Edit(doc, data[:configtest.EditSize])
			applied, said := n1.apply(doc)
			want := before
			if applied {
				want = doc
			}
			if confchange.SaysMore(want, n1.parse(inForce(n1, n2))) {
				t.Fatalf("%s\nbut the cluster does not use\n%s", said, want.Bytes())
			}
			n1.awaitDaemons(said)
			n2.awaitDaemons(said)
		}
	})
}

func (n changeable) parse(text string) *xmldoc.Document {
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		n.t.Fatal(err)
	}
	return doc
}

// apply reports whether the cluster has taken a file. said has the file and the output.
func (n changeable) apply(doc *xmldoc.Document) (applied bool, said string) {
	var stderr bytes.Buffer
	cmd := n.Command("haobox", "config", "apply", "--json", "-")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(doc.Bytes()), &stderr
	out, err := cmd.Output()
	said = string(doc.Bytes()) + string(out) + stderr.String()
	n.t.Log(err, stderr.String())
	if cmd.ProcessState.ExitCode() > 1 || strings.Contains(said, "internal error") ||
		err == nil && json.Unmarshal(out, new(api.Change)) != nil {
		n.t.Fatalf("%v: %s", err, said)
	}
	return err == nil, said
}

// awaitDaemons fails if fenced does not answer, or a daemon has had a panic.
func (n changeable) awaitDaemons(said string) {
	cmdtest.Eventually(n.t, func() error { return n.Command("fence_tool", "ls").Run() })
	for _, daemon := range []string{"fenced", "rgmanager"} {
		if log := n.Log(daemon); strings.Contains(log, "goroutine ") || strings.Contains(log, "internal error") {
			n.t.Fatalf("%s\n%s on %s:\n%s", said, daemon, n.Name, log)
		}
	}
}
