//go:build linux

// This file takes the footprint of a server on this node: its ports, and its files below the service's mount points.

package appdata

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/systemd"
)

// These are our choice.
const (
	// footprintLimit bounds one footprint, which a disk that hangs would hold up.
	footprintLimit = 20 * time.Second
	// samplePause is the time between the two samples of a footprint. What only one has belongs to a single request.
	samplePause = 200 * time.Millisecond
	// maxFiles bounds the open files of a footprint, because they are compared in pairs.
	maxFiles = 1000
	// The search for names with the host name reads so many folders, and so many entries of each. A store is near
	// the top.
	searchFolders, searchEntries = 200, 200
)

// TakeFootprint is a member's part in the trial of a service.
var TakeFootprint = rpc.Operation[FootprintRequest, verify.Footprint]{
	Name: "data.footprint", Permission: access.Root, ReadOnly: true, Limit: footprintLimit,
	Summary: "Report which ports and data files an application is using on this node.",
}

// FootprintRequest is the input of TakeFootprint.
type FootprintRequest struct {
	// Resources are those that may have processes, and Dirs the mount points.
	Resources []prober.Resource `json:"resources,omitempty"`
	Dirs      []string          `json:"dirs,omitempty"`
}

// TakeFootprint is the handler of the operation TakeFootprint.
func (n Node) TakeFootprint(ctx context.Context, in FootprintRequest) (verify.Footprint, error) {
	f, err := n.sample(ctx, in)
	if err != nil || !f.Running {
		return f, err
	}
	if err := n.Env.Clock.Sleep(ctx, samplePause); err != nil {
		return f, err
	}
	again, err := n.sample(ctx, in)
	return again.Steady(f), err
}

// sample returns the footprint of one moment. Its paths begin with the mount points as they are in the request,
// because a symbolic link may lead to another place on each node.
func (n Node) sample(ctx context.Context, in FootprintRequest) (f verify.Footprint, err error) {
	host, err := n.Env.Hostname()
	if err != nil {
		return f, fmt.Errorf("get the host name: %w", err)
	}
	held, err := prober.New(n.Env, agents.Machine{Units: systemd.Manager{}}).Holdings(ctx, in.Resources)
	if err != nil {
		return f, err
	}
	f.Host, _, _ = strings.Cut(host, ".")
	f.Running, f.Age, f.CPU, f.Ports = held.Processes != nil, held.Age, held.CPU, n.fixedPorts(held)
	started := n.Env.Clock.Now().Add(-held.Age)
	open := map[string]bool{}
	for _, pid := range held.Processes {
		for _, name := range n.writtenFiles(pid, func(string) bool { return true }) {
			open[name] = true
		}
	}
	for _, dir := range in.Dirs {
		real, _ := n.resolve(dir) // The files count whether it is mounted or not.
		describe := func(name string) verify.File {
			isNew := f.Running && n.bornAfter(name, started)
			return verify.File{Path: dir + strings.TrimPrefix(name, real), New: isNew}
		}
		for name := range open {
			if isIn(name, real) {
				f.Files = append(f.Files, describe(name))
				delete(open, name)
			}
		}
		for _, name := range n.namedAfter(f.Host, real) {
			f.HostNamed = append(f.HostNamed, describe(name))
		}
	}
	byPath := func(a, b verify.File) int { return cmp.Compare(a.Path, b.Path) }
	slices.SortFunc(f.Files, byPath)
	slices.SortFunc(f.HostNamed, byPath)
	f.Outside = slices.DeleteFunc(slices.Sorted(maps.Keys(open)), func(s string) bool { return !isLocalState(s, nil) })
	f.Files, f.Outside = f.Files[:min(len(f.Files), maxFiles)], f.Outside[:min(len(f.Outside), maxFiles)]
	return f, nil
}

// fixedPorts returns the ports of a server without those that the kernel may have chosen. It also leaves out UDP on
// a loopback address, which libraries bind at random to talk within a program.
func (n Node) fixedPorts(held prober.Holdings) (ports []verify.Port) {
	low, high := uint16(32768), uint16(60999) // These defaults of ip(7) stay if the file cannot be read.
	_, _ = fmt.Sscan((&agents.Call{Env: n.Env}).ReadText("/proc/sys/net/ipv4/ip_local_port_range"), &low, &high)
	// A range that somebody has widened for more connections covers the well-known ports of many servers.
	low = max(low, 32768)
	public := map[verify.Port]bool{}
	for i, at := range slices.Concat(held.TCP, held.UDP) {
		p, loopback := verify.Port{Number: at.Port(), UDP: i >= len(held.TCP)}, at.Addr().Unmap().IsLoopback()
		ephemeral := low <= p.Number && p.Number <= high
		internal := p.UDP && loopback
		if !ephemeral && !internal {
			public[p] = public[p] || !loopback
		}
	}
	for p, isPublic := range public {
		p.Loopback = !isPublic
		ports = append(ports, p)
	}
	slices.SortFunc(ports, func(a, b verify.Port) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), phrase.Bit(a.UDP)-phrase.Bit(b.UDP))
	})
	return ports
}

// bornAfter reports whether a file is known to have been created after a time. Not all file systems record that.
func (n Node) bornAfter(file string, t time.Time) bool {
	const blur = 20 * time.Millisecond // The kernel counts both times in ticks.
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, n.Env.FS.Path(file), unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &st)
	known := err == nil && st.Mask&unix.STATX_BTIME != 0
	return known && time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)).Add(blur).After(t)
}

// namedAfter searches the upper levels of a folder for the files and folders that are named after a host.
func (n Node) namedAfter(host, top string) (found []string) {
	queue := []string{top}
	for i := 0; i < min(len(queue), searchFolders); i++ {
		dir, err := os.OpenFile(n.Env.FS.Path(queue[i]), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
		if err != nil {
			continue // A mount point need not exist yet, and the server may have removed a folder.
		}
		entries, _ := dir.ReadDir(searchEntries) // An empty folder is an error.
		_ = dir.Close()                          // It was only read.
		for _, e := range entries {
			name := path.Join(queue[i], e.Name())
			if verify.IsNamedAfter(name, host) {
				found = append(found, name)
			} else if e.IsDir() {
				queue = append(queue, name)
			}
		}
	}
	return found[:min(len(found), maxFiles)]
}
