// This file starts and stops the NFS server of the node, for all NFS agents. It also bind-mounts state folders of a
// service below /var/lib/nfs, so that the server's list of clients moves with the service.
//
// After a start, the server has a grace period in which its former clients may reclaim their locks. The server scope
// is the name by which a client of NFS 4.1 recognizes the server on another node.

package nfs

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// nfsd is the one NFS server of a node: the kernel's threads and the daemons of
// nfs-utils. Where systemd runs, it owns the daemons, so the agents start and stop their units.
type nfsd struct{ agents.Machine }

const (
	varNFS = "/var/lib/nfs"
	// nfsControl has the kernel's files for the server, nfsd(7).
	nfsControl = "/proc/fs/nfsd"
	// nfsRun has what the agents of this node tell each other about the server.
	nfsRun = agents.RunRoot + "/nfs"
	// scopeFile has the server scope while an nfsserver runs.
	scopeFile = nfsRun + "/scope"
	// ownerFile identifies the nfsserver resource that has taken the server over, until its stop has succeeded. It
	// holds the path that attachedList returns for that resource.
	ownerFile = nfsRun + "/owner"
	// statdDropIn gives rpc.statd our options until the next boot.
	statdDropIn = "/run/systemd/system/rpc-statd.service.d/haobox.conf"
	// pipeFolder is where rpc_pipefs is mounted on a node without systemd.
	pipeFolder = "/run/rpc_pipefs"

	// nfsWait is the time limit for the daemons of the NFS server to appear or go. Our choice: they need a second or
	// so.
	nfsWait = 30 * time.Second
	// nfsLimit is the time limit for a start or stop of the server, and for waiting while another agent does one. Our
	// choice: twice systemd's default limit, so that systemd reports its own timeout first.
	nfsLimit = 3 * time.Minute
)

// The daemons, by their names in /proc/PID/comm.
const (
	kernelServer = "nfsd"
	mountDaemon  = "rpc.mountd"
	statDaemon   = "rpc.statd"
	clientDaemon = "nfsdcld"
)

// nfsDaemons must run for exports to be served.
var nfsDaemons = []string{kernelServer, mountDaemon, statDaemon}

// nfsUnits are the units that nfs-utils has for the daemons.
var nfsUnits = map[string]string{
	kernelServer: "nfs-server.service", mountDaemon: "nfs-mountd.service",
	statDaemon: "rpc-statd.service", clientDaemon: "nfsdcld.service",
}

// nfsMissing lists those of the daemons that do not run.
func nfsMissing(c *agents.Call, names ...string) []string {
	running := agents.SystemDaemons(c, names...)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		if name == kernelServer {
			return nfsThreads(c) > 0
		}
		return slices.ContainsFunc(running, func(p agents.Process) bool { return p.Command == name })
	})
}

// nfsRunning lists those of the daemons that run.
func nfsRunning(c *agents.Call, names ...string) []string {
	missing := nfsMissing(c, names...)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(missing, name) })
}

// nfsCheck fails with a code if one of the daemons does not run. A suspended one is a generic failure.
func nfsCheck(ctx context.Context, c *agents.Call, code int, names ...string) (err error) {
	for _, name := range nfsMissing(c, names...) {
		c.LogNotRunning("NFS daemon %s is not running.", name)
		err = agents.Quiet(code)
	}
	if err != nil {
		return err
	}
	for _, pid := range nfsPrograms(c, names) {
		if err := c.CheckNotSuspended(ctx, pid); err != nil {
			return err
		}
	}
	return nil
}

// nfsPrograms lists the processes of these daemons, without the kernel's threads.
func nfsPrograms(c *agents.Call, names []string) (pids []int) {
	for _, p := range agents.SystemDaemons(c, names...) {
		if p.Command != kernelServer {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// nfsThreads is the number of the server's threads in this network namespace. The
// kernel does not answer while a stop of the server waits for a dead disk.
func nfsThreads(c *agents.Call) int {
	text, ok := agents.WithLimit(c, agents.QueryLimit, func() string { return c.ReadText(nfsControl + "/threads") })
	if !ok {
		err := fmt.Errorf("timed out after %v asking the kernel whether the NFS server is running",
			phrase.Duration(agents.QueryLimit))
		// The result is then 0. Recording the error keeps the call from taking that for proof of a stop.
		c.Warn(c.RecordUnknown(platform.NoAnswer(err)))
	}
	n, _ := strconv.Atoi(strings.TrimSpace(text)) // there is no such file without the server's module
	return n
}

// withLock runs f while no other agent of this node changes the server: several
// services may arrive at the same time.
func (n nfsd) withLock(ctx context.Context, c *agents.Call, f func() error) error {
	const file = nfsRun + "/lock"
	if err := c.Env.FS.MkdirAll(nfsRun, 0o755); err != nil {
		return err
	}
	made, err := c.Env.FS.OpenFile(file, agents.AppendFlags, 0o600) // This only creates the file.
	if err != nil {
		return err
	}
	c.Warn(made.Close())
	var release func()
	limit := c.Budget(nfsLimit)
	locked := c.Poll(ctx, agents.PollInterval, limit, func() bool {
		release, err = n.TryLock(c.Env.FS.Path(file))
		return err == nil
	})
	if !locked {
		return platform.NoAnswer(
			fmt.Errorf("waited %v for another agent that is changing the NFS server: %s: %w", phrase.Duration(limit),
				file, err))
	}
	defer release()
	return f()
}

func hasSystemd(c *agents.Call) bool { return c.Exists("/run/systemd/system") }

// holdUnits keeps a shutdown from stopping the server while the addresses of its services are up.
func (n nfsd) holdUnits(ctx context.Context, c *agents.Call) {
	if hasSystemd(c) {
		agents.HoldUnit(ctx, c, n.Units, nfsUnits[kernelServer],
			[]string{nfsUnits[mountDaemon], nfsUnits[statDaemon], nfsUnits[clientDaemon]})
	}
}

// stopUnits undoes holdUnits, and stops the units of daemons. It does not run systemctl, whose job could wait for the
// end of rgmanager during a shutdown. Errors are only logged, because stop goes on to end the daemons itself.
func (n nfsd) stopUnits(ctx context.Context, c *agents.Call, names []string) {
	ctx, cancel := platform.WithLimit(ctx, c.Budget(nfsLimit))
	defer cancel()
	if slices.Contains(names, kernelServer) {
		c.Warn(n.Units.Release(ctx, nfsUnits[kernelServer]))
	}
	for _, name := range names {
		c.Warn(n.Units.Stop(ctx, nfsUnits[name]))
	}
}

// startUnits starts the units of daemons, in one transaction.
func (nfsd) startUnits(ctx context.Context, c *agents.Call, names []string) error {
	args := []string{"start", "--"}
	for _, name := range names {
		args = append(args, nfsUnits[name])
	}
	if slices.Contains(names, statDaemon) {
		// This runs once in a boot, and ends lockd's grace period if the node itself has
		// no clients. So it must be over before a grace period of ours begins.
		args = append(args, "rpc-statd-notify.service")
	}
	return c.ExecChecked(ctx, c.Budget(nfsLimit), systemd.Program, args...)
}

// start starts daemons, and waits for them.
func (n nfsd) start(ctx context.Context, c *agents.Call, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	c.Infof("Starting NFS daemons: %s", strings.Join(names, ", "))
	var err error
	if hasSystemd(c) {
		err = n.startUnits(ctx, c, names)
	} else {
		err = n.startByHand(ctx, c, nfsMissing(c, names...))
	}
	if err != nil {
		return err
	}
	// The unit stays active when somebody has ended the threads.
	if slices.Contains(names, kernelServer) && nfsThreads(c) == 0 {
		if err := n.setThreads(ctx, c, configuredThreads); err != nil {
			return err
		}
	}
	if !c.Poll(ctx, agents.PollInterval, nfsWait, func() bool {
		names = nfsMissing(c, names...)
		return len(names) == 0
	}) {
		return agents.Fail(agents.Generic,
			"NFS daemon %s is not running %v after it was started; its messages are in the system log",
			names[0], phrase.Duration(nfsWait))
	}
	return nil
}

// startByHand does what the units would do, except for the kernel's threads.
func (nfsd) startByHand(ctx context.Context, c *agents.Call, names []string) error {
	var steps [][]string
	if len(agents.SystemDaemons(c, "rpcbind")) == 0 { // rpc.statd ends without a word if it cannot register there
		steps = append(steps, []string{"rpcbind"})
	}
	if slices.Contains(names, statDaemon) {
		steps = append(steps, append([]string{statDaemon, "--no-notify"}, statdOptions(c)...))
	}
	if !c.Exists(nfsControl + "/threads") {
		steps = append(steps, []string{"mount", "-t", "nfsd", "nfsd", nfsControl})
	}
	if slices.Contains(names, clientDaemon) {
		if !c.Exists(pipeFolder + "/nfsd") {
			c.Warn(c.Env.FS.MkdirAll(pipeFolder, 0o755))
			steps = append(steps, []string{"mount", "-t", "rpc_pipefs", "sunrpc", pipeFolder})
		}
		steps = append(steps, []string{clientDaemon, "-p", pipeFolder})
	}
	if slices.Contains(names, mountDaemon) {
		steps = append(steps, []string{mountDaemon})
	}
	for _, words := range steps {
		if err := c.ExecChecked(ctx, agents.QueryLimit, words[0], words[1:]...); err != nil {
			return err
		}
	}
	return nil
}

// stop stops daemons, also those that systemd did not start, and sees that they are gone.
func (n nfsd) stop(ctx context.Context, c *agents.Call, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	c.Resume(n.Kill, nfsPrograms(c, names)...) // A suspended process could not obey the stop.
	if hasSystemd(c) {
		n.stopUnits(ctx, c, names)
	}
	if slices.Contains(names, kernelServer) {
		if err := n.endThreads(ctx, c); err != nil {
			return err
		}
	}
	programs := slices.DeleteFunc(slices.Clone(names), func(s string) bool { return s == kernelServer })
	for _, p := range agents.SystemDaemons(c, programs...) {
		if err := n.Kill(p.PID, agents.SIGTERM); err != nil && agents.Alive(c, p.PID) {
			return agents.Fail(agents.Generic, "stop %s (process %d): %w", p.Command, p.PID, err)
		}
	}
	if !c.Poll(ctx, agents.PollInterval, nfsWait, func() bool {
		names = nfsRunning(c, names...)
		return len(names) == 0
	}) {
		return agents.Fail(agents.Generic, "NFS daemon %s is still running %v after it was stopped", names[0],
			phrase.Duration(nfsWait))
	}
	return nil
}

// repair starts daemons again that have died beside a running server.
func (n nfsd) repair(ctx context.Context, c *agents.Call, names ...string) error {
	return n.withLock(ctx, c, func() error {
		if nfsThreads(c) == 0 {
			// Clients must not reach a new server before its exports are back.
			return agents.Fail(agents.Generic, "%s: the NFS server has stopped; the whole service must restart",
				c.Instance())
		}
		c.Resume(n.Kill, nfsPrograms(c, names)...)
		return n.start(ctx, c, nfsMissing(c, names...)...)
	})
}

// endThreads ends the kernel's server. The exports and the daemons stay.
func (nfsd) endThreads(ctx context.Context, c *agents.Call) error {
	if nfsThreads(c) == 0 {
		return nil
	}
	return c.ExecChecked(ctx, c.Budget(nfsLimit), "rpc.nfsd", "0")
}

// configuredThreads, as the count of setThreads, stands for that of nfs.conf(5).
const configuredThreads = 0

// setThreads starts the kernel's server, or changes the one that runs.
// Each time, the kernel takes the caller's host name as the server
// scope; the option --scope of rpc.nfsd does the same, but only since nfs-utils 2.6.3.
func (nfsd) setThreads(ctx context.Context, c *agents.Call, count int) error {
	words := []string{"rpc.nfsd"}
	if count > 0 {
		words = append(words, strconv.Itoa(count))
	}
	scope := c.ReadText(scopeFile)
	if scope != "" { // Run rpc.nfsd in a namespace of its own, whose host name is the scope.
		words = append([]string{"unshare", "--uts", "sh", "-c", `echo "$0" >/proc/sys/kernel/hostname && exec "$@"`,
			scope}, words...)
	}
	return c.ExecChecked(ctx, c.Budget(nfsLimit), words[0], words[1:]...)
}

// statdOptions make rpc.statd call "nfsserver.sh add-client" before lockd grants a
// client its first lock (rpc.statd(8), "High-availability callouts").
func statdOptions(c *agents.Call) (options []string) {
	callouts := []string{"/usr/share/cluster/nfsserver.sh", "/usr/lib/ocf/resource.d/haobox/nfsserver"}
	i := slices.IndexFunc(callouts, c.Exists)
	if i >= 0 {
		options = []string{"-H", c.Env.FS.Path(callouts[i])}
	} else {
		c.Warnf("nfsserver.sh is not installed, so clients of NFS version 3 lose their locks if this node fails")
	}
	port := c.Param("statdport")
	if port != "" {
		options = append(options, "-p", port)
	}
	return options
}

// prepareStatd makes systemd start rpc.statd with our options from now on. If rpc.statd is running without them,
// outdated has its name, and the caller must restart it.
func (nfsd) prepareStatd(ctx context.Context, c *agents.Call) (outdated []string, err error) {
	program, err := c.Find(statDaemon)
	if err != nil {
		return nil, err
	}
	options := strings.Join(statdOptions(c), " ")
	for _, p := range agents.SystemDaemons(c, statDaemon) {
		// Each argument ends with a NUL, so the blank after the options makes sure that the last one matches in full.
		commandLine := strings.ReplaceAll(c.ReadText(agents.ProcFile(p.PID, "cmdline")), "\x00", " ")
		if strings.Contains(commandLine, options+" ") {
			return nil, nil
		}
		outdated = []string{statDaemon}
	}
	text := "# Written by haobox; see nfsserver.sh(8).\n[Service]\nExecStart=\nExecStart=" + program + " " +
		options + "\n"
	if !hasSystemd(c) || c.ReadText(statdDropIn) == text {
		return outdated, nil
	}
	if err := c.WriteText(statdDropIn, text, 0o644); err != nil {
		return nil, err
	}
	if err := c.ExecChecked(ctx, c.Budget(nfsLimit), systemd.Program, "daemon-reload"); err != nil {
		c.Warn(c.Env.FS.Remove(statdDropIn)) // so that the next start tries again
		return nil, err
	}
	return outdated, nil
}

// stateFolder makes a folder below the top of a file system, and opens it. Other users and
// NFS clients may write there, so no part of the way may be a link.
func stateFolder(c *agents.Call, top, dir string) (*os.Root, error) {
	root, err := c.Env.FS.OpenRoot(top)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	way := ""
	for part := range strings.SplitSeq(path.Clean(dir), "/") {
		way = path.Join(way, part)
		if info, err := root.Lstat(way); err == nil && info.IsDir() {
			continue
		}
		if err := root.Mkdir(way, 0o755); err != nil {
			return nil, fmt.Errorf("create the directory %s, which must not be a link: %w", path.Join(top, way), err)
		}
	}
	return root.OpenRoot(way)
}

// isBound reports whether something is mounted on a folder below varNFS. It returns false if the mount table
// cannot be read. The kernel refuses that file for lack of memory or descriptors, which the call records, so a stop
// then has an unknown result and does not succeed.
func isBound(c *agents.Call, dir string) bool {
	mounts, err := agents.Mounts(c)
	return err == nil && agents.MountAt(mounts, c.Env.FS.Path(path.Join(c.RealPath(varNFS), dir))) != nil
}

// bindState mounts the folder from, below top, on a folder below varNFS. All of varNFS
// cannot move: it has the table of exports, and on RHEL rpc_pipefs.
func bindState(ctx context.Context, c *agents.Call, top, from, dir string) error {
	if isBound(c, dir) {
		return nil
	}
	for _, folder := range []struct{ top, dir string }{{top, from}, {varNFS, dir}} { // Both folders must exist.
		root, err := stateFolder(c, folder.top, folder.dir)
		if err != nil {
			return err
		}
		c.Warn(root.Close())
	}
	source, target := c.Env.FS.Path(path.Join(top, from)), c.Env.FS.Path(path.Join(varNFS, dir))
	// The source gets the SELinux label of the target, so that the daemons may use it.
	agents.LabelLike(ctx, c, path.Join(varNFS, dir), path.Join(top, from))
	return c.ExecChecked(ctx, agents.QueryLimit, "mount", "--bind", "--", source, target)
}

func unbindState(ctx context.Context, c *agents.Call, dir string) error {
	if !isBound(c, dir) {
		return nil
	}
	return c.ExecChecked(ctx, agents.QueryLimit, "umount", agents.NoCanonicalize, "--",
		c.Env.FS.Path(path.Join(c.RealPath(varNFS), dir)))
}
