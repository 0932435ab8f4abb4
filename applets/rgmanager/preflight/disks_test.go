//go:build linux

package preflight

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// gaugedNode has two directories of one disk mounted. The lab case disk-fills-and-grows has a real one.
type gaugedNode struct {
	env   *platformtest.Env
	gauge DiskGauge
	disks []Disk
	// blocks and inodes are in use, of 100 each. While hang is set, stat waits for it.
	blocks, inodes, runs int
	hang                 chan struct{}
}

func newGaugedNode(t *testing.T, options string, warning uint8) *gaugedNode {
	n := &gaugedNode{env: platformtest.NewEnv(t)}
	n.env.Clock.Auto = false
	table := ""
	for i, dir := range []string{"/srv", "/etc/shop"} {
		table += fmt.Sprintf("3%d 1 8:16 / %s %s - ext4 /dev/sdb %[3]s\n", i, dir, options)
		f := storage.FileSystem{Type: "fs", Params: map[string]string{"mountpoint": dir}}
		n.disks = append(n.disks, Disk{FileSystem: f, Service: "service:shop", Warning: warning})
	}
	for file, text := range map[string]string{agents.MountTable: table, "/bin/stat": ""} {
		if err := errors.Join(n.env.FS.MkdirAll(path.Dir(file), 0o755),
			os.WriteFile(n.env.FS.Path(file), []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	stat := func(_ context.Context, c platform.Cmd) (platform.Result, error) {
		n.runs++
		if n.hang != nil {
			<-n.hang
		}
		_, err := fmt.Fprintln(c.Stdout, 4096, 105, 105-n.blocks, 100-n.blocks, 100, 100-n.inodes)
		return platform.Result{}, err
	}
	n.env.Env.Runner = &platformtest.Runner{Programs: map[string]platformtest.Program{"stat": {Do: stat}}}
	return n
}

func (n *gaugedNode) check(t *testing.T) api.ServiceDisk {
	t.Helper()
	all, _ := n.gauge.Check(t.Context(), n.env.Env, n.disks, nil)
	if len(all) != 1 {
		t.Errorf("the disks are %+v", all)
		return api.ServiceDisk{}
	}
	return all[0]
}

func TestDiskGauge_Warns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options string
		warning uint8
		inodes  int
		blocks  []int
		want    string
	}{
		"no flapping":   {"rw", 90, 0, []int{89, 90, 89, 86, 85, 89, 100}, "-!!!--!"},
		"inodes":        {"rw", 90, 95, []int{1}, "!"},
		"another limit": {"rw", 97, 0, []int{96, 97}, "-!"},
		"turned off":    {"rw", 0, 0, []int{100}, "-"},
		"read-only":     {"ro", 90, 0, []int{100}, "-"},
	} {
		n, got := newGaugedNode(t, c.options, c.warning), ""
		for _, blocks := range c.blocks {
			n.blocks, n.inodes = blocks, c.inodes
			n.check(t)
			got += map[bool]string{false: "-", true: "!"}[n.check(t).AlmostFull]
			n.env.Clock.Advance(measureEvery)
		}
		if got != c.want || n.runs != len(c.blocks) {
			t.Errorf("%s: %s after %d programs, want %s", name, got, n.runs, c.want)
		}
	}
}

func TestDiskGauge_DiskHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newGaugedNode(t, "rw", 90)
		n.blocks = 95
		n.check(t)
		n.blocks, n.hang = 10, make(chan struct{})
		n.env.Clock.Advance(measureEvery)
		done := make(chan api.ServiceDisk)
		go func() { done <- n.check(t) }()
		synctest.Wait()
		n.env.Clock.Advance(measureWait)
		// The second check would block for good if it waited, because the clock stands still.
		if first, second := <-done, n.check(t); !first.AlmostFull || !second.AlmostFull || n.runs != 2 {
			t.Errorf("%+v and %+v, after %d programs", first, second, n.runs)
		}
		close(n.hang)
		synctest.Wait()
		if d := n.check(t); d.AlmostFull || d.UsedPercent != 10 {
			t.Errorf("after the disk has answered: %+v", d)
		}
	})
}
