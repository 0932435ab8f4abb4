//go:build linux && (integration || system)

package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/cmdtest"
)

// TestReports: status on one node shows the faults of another, and their repair.
func TestReports(t *testing.T) {
	t.Parallel()
	alert := filepath.Join(t.TempDir(), "alert")
	conf := `<cluster name="c" config_version="1"><cman expected_votes="3"/><fence_daemon post_join_delay="600"/>
<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes>` +
		`<quorumd device="/disk"/>
<logging><alert name="mail" program="` + alert + `" events="service-failed"/></logging></cluster>`
	nodes := cmdtest.Nodes(t, conf, "a", "b")
	a, b := nodes[0], nodes[1]
	a.Start("fenced", "-D")
	b.Start("fenced", "-D")
	shows := func(text string) { t.Helper(); a.Await(text, "haobox", "status") }
	shows("the quorum disk is not voting on b: qdiskd is not running")
	shows("alert mail cannot be sent from b: " + alert + " does not exist")

	b.Write("alert", "#!/bin/sh\necho no mail; exit 1\n")
	if err := os.Symlink(b.Root+"/alert", alert); err != nil {
		t.Fatal(err)
	}
	if b.Command("haobox", "alert", "test").Run() == nil {
		t.Fatal("the alert works")
	}
	b.Write("etc/cluster/cluster.conf", strings.Replace(conf, `version="1"`, `version="2"`, 1))
	shows("the last attempt of b to send alert mail failed: " + alert + " exited with status 1: no mail")
	shows("cluster.conf on b has version 2, which is not active")

	b.Write("alert", "#!/bin/sh\n")
	b.Must("haobox", "alert", "test")
	b.Write("run/haobox/cluster.conf", strings.Replace(conf, `version="1"`, `version="2"`, 1))
	shows("a has version 1, b has version 2")
	cmdtest.Eventually(t, func() error {
		out, _ := a.Command("haobox", "status").Output() // it fails for the quorum disk
		text := string(out)
		if !strings.Contains(text, "voting on b") || strings.Contains(text, "last attempt") ||
			strings.Contains(text, "not active") {
			return fmt.Errorf("the repairs are not shown:\n%s", out)
		}
		return nil
	})
}

// TestReports_RGManagerHangs: fenced leaves an rgmanager alone that shows progress, but not one that has stopped.
func TestReports_RGManagerHangs(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, `<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1"/>
<clusternode name="b" nodeid="2"/></clusternodes><rm/></cluster>`, "a", "b")
	a, b := nodes[0], nodes[1]
	a.Start("fenced", "-D")
	b.Start("fenced", "-D")
	a.Start("rgmanager", "-f")
	rgmanager := b.Start("rgmanager", "-f")
	socket, old := b.Socket("rgmanager"), time.Unix(1, 0)
	if err := os.Chtimes(socket, old, old); err != nil {
		t.Fatal(err)
	}
	cmdtest.Eventually(t, func() error {
		info, err := os.Stat(socket)
		if err == nil && info.ModTime().Equal(old) {
			return errors.New("rgmanager shows no progress")
		}
		return err
	})
	rgmanager.Signal(syscall.SIGSTOP)
	defer rgmanager.Signal(syscall.SIGCONT)
	a.Await(statuspage.Hangs(api.RGManager, "b").Text, "haobox", "status")
}
