//go:build linux && system

package storage

import (
	"context"
	"os"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/testskip"
)

// renamed returns an agent whose starts and stops are those of another resource than agentstest.Do names.
func renamed(a *agents.Agent, name string) *agents.Agent {
	other := *a
	other.Start = func(ctx context.Context, c *agents.Call) error { c.Name = name; return a.Start(ctx, c) }
	other.Stop = func(ctx context.Context, c *agents.Call) error { c.Name = name; return a.Stop(ctx, c) }
	return &other
}

func TestFS_DirectoriesShareADisk(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup and mount")
	device, agent := loopDevice(t, 16*mib, "mkfs.ext4", "-q"), FS(agentstest.RealMachine())
	whole, b := newFS(t, agent, device), newFS(t, renamed(agent, "b"), device, "subdir=b")
	b.env = whole.env
	a := *whole
	a.params = append([]string{"subdir=" + resource.DefaultSubdir(a.point)}, whole.params...)
	wantFiles := func(f *fsCase, want string) {
		t.Helper()
		if got := runTool(t, "ls", "-A", f.point); got != want {
			t.Errorf("%s has %q, want %q", f.point, got, want)
		}
	}

	whole.want(agents.OK, "start", 0)
	runTool(t, "touch", whole.point+"/page")
	a.want(agents.Generic, "status", 0) // The root is not that directory.
	whole.want(agents.OK, "stop", 0)
	b.want(agents.BadArguments, "start", 0) // It would hide the page.
	b.want(agents.OK, "stop", 0)
	disk := FileSystem{Type: "fs", Params: map[string]string{"device": device}}
	err := disk.Visit(t.Context(), whole.env.Env, agentstest.RealMachine(), Write, func(root string) error {
		return DiskRoot(root).Split(resource.DefaultSubdir(a.point))
	})
	if err != nil {
		t.Fatal(err)
	}

	a.want(agents.OK, "start", 0)
	b.want(agents.OK, "start", 0)
	runTool(t, "touch", b.point+"/session")
	wantFiles(&a, "page")
	wantFiles(b, "session")
	b.want(agents.OK, "stop", 0)
	a.want(agents.OK, "status", writeDepth)

	// Something keeps b's directory after that has stopped. The last stop must notice.
	b.want(agents.OK, "start", 0)
	held, err := os.Open(b.point)
	if err != nil {
		t.Fatal(err)
	}
	runTool(t, "umount", "--lazy", b.point)
	b.want(agents.OK, "stop", 0)
	a.want(agents.Generic, "stop", 0)
	held.Close()
	a.want(agents.OK, "stop", 0)
	if busy, err := blockdev.Held(device); busy || err != nil {
		t.Errorf("the device is in use: %v, %v", busy, err)
	}

	whole.want(agents.OK, "start", 0) // This is the configuration after a rollback.
	wantFiles(whole, "page")
	whole.want(agents.OK, "stop", 0)
	stranger := newFS(t, agent, device)
	stranger.want(agents.BadArguments, "start", 0)
	stranger.want(agents.OK, "stop", 0)
}
