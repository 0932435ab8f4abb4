// This file has the agent nfsserver. A node has only one NFS server, so the agent takes it over: it stops the server,
// mounts the service's state over that of the node, and starts the server again. The state lists the clients that may
// reclaim their locks. For NFS version 4, the kernel keeps that list through a tracker, which is normally nfsdcld.
// For version 3, rpc.statd keeps it, and a service's list is "attached" while it is mounted on attachedList.
//
// Three files on the node record the takeover. ownerFile names the attached list of the resource that has the server,
// and scopeFile has the server scope. nameFile has the parameter krbhost, and is the last thing that a start writes.

package nfs

import (
	"context"
	"crypto/rand"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Server runs the NFS server of the node with its state on a file system of the
// service: the clients of versions 3 and 4, and the server scope. rpc.statd calls the
// agent back with add-client and del-client.
func Server(m agents.Machine) *agents.Agent {
	n := nfsServer{nfsd{m}}
	return &agents.Agent{
		Type: "nfsserver", Validate: n.verify, Start: n.start, Stop: n.stop, Status: n.status, Recover: n.recover,
		More: []agents.NamedAction{
			// rpc.statd passes the names of the client and of the server: rpc.statd(8), --ha-callout.
			{Name: "add-client", Do: n.updateClient, MaxArgs: 2},
			{Name: "del-client", Do: n.updateClient, MaxArgs: 2},
			{Name: recordAction, Do: n.server.recordReclaims},
		},
	}
}

type nfsServer struct{ server nfsd }

// trackerTries is how often the kernel's server is started until it uses nfsdcld. It waits
// only a second for that daemon. Our choice.
const trackerTries = 3

// These folders, below varNFS, have the clients of version 4.
var (
	// olderTrackerFolders are those of the two older ways that the kernel tries without nfsdcld.
	olderTrackerFolders = []string{"nfsdcltrack", "v4recovery"}
	// trackerFolders are all of them.
	trackerFolders = []string{clientDaemon, "nfsdcltrack", "v4recovery"}
)

// clientTracking returns the daemons and the folders that keep the clients of version 4 on this node.
func clientTracking(c *agents.Call) (daemons, folders []string) {
	if _, err := c.Find(clientDaemon); err != nil {
		return nil, olderTrackerFolders
	}
	return []string{clientDaemon}, []string{clientDaemon}
}

func (n nfsServer) verify(_ context.Context, c *agents.Call) error {
	dir := c.Param("path")
	if err := checkExportPath(c); err != nil {
		return err
	}
	if p := c.Param("nfspath"); path.IsAbs(p) || !isLocalPath(p) {
		return agents.Fail(agents.BadArguments, "nfsserver:%s: nfspath %q must be a relative path below %s", c.Name, p,
			dir)
	}
	if p := c.Param("statdport"); p != "" {
		if port, err := strconv.ParseUint(p, 10, 16); err != nil || port == 0 {
			return agents.Fail(agents.BadArguments, "nfsserver:%s: statdport is %q; it must be a port from 1 to 65535",
				c.Name, p)
		}
	}
	if h := c.Param("krbhost"); strings.HasPrefix(h, "-") || strings.ContainsAny(h, " \t\n/") {
		return agents.Fail(agents.BadArguments, "nfsserver:%s: krbhost is %q; it must be a host name", c.Name, h)
	}
	return nil
}

// isLocalPath reports whether a relative path stays below where it starts.
func isLocalPath(p string) bool {
	p = path.Clean(p)
	return p != "." && p != ".." && !strings.HasPrefix(p, "../")
}

// ownsServer reports whether this resource has taken over the NFS server. It is not enough that the server is running,
// because Debian starts it at each boot.
func (nfsServer) ownsServer(c *agents.Call) bool { return isBound(c, attachedList(c)) }

func (n nfsServer) start(ctx context.Context, c *agents.Call) error {
	n.server.holdUnits(ctx, c) // This keeps a shutdown from stopping the server before the service.
	if n.status(ctx, c) == nil {
		return nil
	}
	if !n.ownsServer(c) && slices.ContainsFunc(trackerFolders, func(dir string) bool { return isBound(c, dir) }) {
		return agents.Fail(agents.Generic,
			"%s: the state of another NFS server is mounted below %s; a node has only one server",
			c.Instance(), varNFS)
	}
	c.Infof("Starting NFS Server %s", c.Name)
	err := n.server.withLock(ctx, c, func() error {
		if err := n.takeOver(ctx, c); err != nil {
			return err
		}
		return n.serve(ctx, c)
	})
	if err != nil {
		c.Errorf("Failed to start NFS Server %s", c.Name)
		return err
	}
	c.Infof("Started NFS Server %s", c.Name)
	return nil
}

// takeOver ends what runs with the node's own state, and puts that of the service in its place.
func (n nfsServer) takeOver(ctx context.Context, c *agents.Call) error {
	outdated, err := n.server.prepareStatd(ctx, c) // outdated has rpc.statd if that is running without our options.
	if err != nil {
		return err
	}
	trackers, folders := clientTracking(c)
	if err := n.server.endThreads(ctx, c); err != nil {
		return err
	}
	if err := n.server.stop(ctx, c, append(outdated, nfsRunning(c, trackers...)...)...); err != nil {
		return err
	}
	top, state := c.Param("path"), c.Param("nfspath")
	if err := attachClients(ctx, c, top, state+"/statd"); err != nil {
		return err
	}
	if err := c.WriteText(ownerFile, attachedList(c), 0o600); err != nil {
		return err
	}
	for _, dir := range folders {
		if err := bindState(ctx, c, top, state+"/"+dir, dir); err != nil {
			return err
		}
	}
	scope, err := n.scope(c)
	if err != nil {
		return err
	}
	return c.WriteText(scopeFile, scope, 0o600)
}

// scope returns the server scope, which the first start chooses. A client of version 4.1 reclaims
// only from a server with the same one (RFC 8881, 2.10.4), and no other server may have it.
func (nfsServer) scope(c *agents.Call) (string, error) {
	state, err := stateFolder(c, c.Param("path"), c.Param("nfspath"))
	if err != nil {
		return "", err
	}
	defer state.Close()
	file := path.Join(c.Param("path"), c.Param("nfspath"), "scope")
	text, err := state.ReadFile("scope")
	if agents.IsMissing(err) {
		text = []byte("haobox-" + rand.Text() + "\n")
		err = c.Env.FS.WriteFile(file, text, 0o644)
	}
	scope := strings.TrimSpace(string(text))
	isHostName := scope != "" && len(scope) <= 64 && agents.Alphanumeric(scope, ".-_") // HOST_NAME_MAX
	if err == nil && !isHostName {
		err = agents.Fail(agents.Generic,
			"%s: %s does not hold a host name; remove the file to get a new server scope",
			c.Instance(), file)
	}
	return scope, err
}

// serve starts the daemons. The service starts its address later, so no client sees the server before it has its
// scope.
func (n nfsServer) serve(ctx context.Context, c *agents.Call) error {
	trackers, _ := clientTracking(c)
	if err := n.server.start(ctx, c, append([]string{statDaemon}, trackers...)...); err != nil {
		return err
	}
	// nfsdcld goes to the background before it opens its database and waits for the kernel. It waits with inotify.
	ready := func() bool {
		return trackerHasOpen(c, "anon_inode:inotify") && trackerHasOpen(c, "/"+clientDaemon+"/main.sqlite")
	}
	if len(trackers) > 0 {
		opened := c.Poll(ctx, agents.PollInterval, nfsWait, ready)
		if !opened {
			return agents.Fail(agents.Generic,
				"%s: nfsdcld did not open %s/%s within %v; see the system log, and storagedir in nfs.conf",
				c.Instance(), varNFS, clientDaemon, phrase.Duration(nfsWait))
		}
	}
	if err := n.startKernelServer(ctx, c, trackers); err != nil {
		return err
	}
	// The number of threads stays as it is. The call gives the server its scope, which a start by systemd has not
	// done.
	if err := n.server.setThreads(ctx, c, nfsThreads(c)); err != nil {
		return err
	}
	watchReclaims(ctx, c)
	if err := recordGracePeriod(c, nil); err != nil { // nil: no clients of the node's own server are awaited.
		return err
	}
	return c.WriteText(nameFile, c.Param("krbhost"), 0o600)
}

// startKernelServer starts the kernel's server and rpc.mountd. If the kernel has not connected to nfsdcld, it stops
// the server and tries again. After the last try the server runs without nfsdcld, which is logged and is no failure.
func (n nfsServer) startKernelServer(ctx context.Context, c *agents.Call, trackers []string) error {
	for try := 1; ; try++ {
		if err := n.server.start(ctx, c, kernelServer, mountDaemon); err != nil {
			return err
		}
		if len(trackers) == 0 || trackerHasOpen(c, "/nfsd/cld") {
			return nil
		}
		if !strings.Contains(c.ReadText(nfsControl+"/versions"), "+4") { // Only version 4 needs nfsdcld.
			return nil
		}
		if try == trackerTries {
			c.Errorf("The kernel does not use nfsdcld, so NFSv4 clients lose their locks when the service moves; " +
				"see the kernel log")
			return nil
		}
		if err := n.server.endThreads(ctx, c); err != nil {
			return err
		}
	}
}

// trackerHasOpen reports whether nfsdcld has a file open whose name has this end.
func trackerHasOpen(c *agents.Call, end string) bool {
	for _, p := range agents.SystemDaemons(c, clientDaemon) {
		files, _ := c.Env.FS.ReadDir(agents.ProcFile(p.PID, "fd")) // it may have ended
		for _, f := range files {
			name, err := c.Env.FS.Readlink(agents.ProcFile(p.PID, "fd/"+f.Name()))
			if err == nil && strings.HasSuffix(name, end) {
				return true
			}
		}
	}
	return false
}

// stop needs no parameter, and leaves a server alone that the resource has not taken over. It goes by ownerFile as
// well as by ownsServer: somebody may have unmounted the list of clients while the server still runs with the state of
// the service.
func (n nfsServer) stop(ctx context.Context, c *agents.Call) error {
	if !n.ownsServer(c) && c.ReadText(ownerFile) != attachedList(c) {
		c.Debugf("NFS Server %s is not running", c.Name)
		return nil
	}
	c.Infof("Stopping NFS Server %s", c.Name)
	if err := n.server.withLock(ctx, c, func() error { return n.releaseServer(ctx, c) }); err != nil {
		c.Errorf("Failed to stop NFS Server %s", c.Name)
		return err
	}
	c.Infof("Stopped NFS Server %s", c.Name)
	return nil
}

// releaseServer undoes takeOver and serve. It saves the clients, stops the daemons, and unmounts the state.
func (n nfsServer) releaseServer(ctx context.Context, c *agents.Call) error {
	for _, list := range attachedNames(c) {
		c.Warn(saveClients(c, list)) // Warn logs an error, and ignores nil.
	}
	trackers, _ := clientTracking(c)
	daemons := append([]string{kernelServer, mountDaemon}, trackers...)
	if !mountsVersion3(c) {
		daemons = append(daemons, statDaemon)
	} else if mounts, err := agents.Mounts(c); err == nil && nfsThreads(c) > 0 {
		// The node's own mounts need rpc.statd. They also keep lockd running, with the locks of our clients. So
		// those locks are dropped explicitly, on each local file system.
		for _, m := range mounts {
			if strings.HasPrefix(m.Source, "/dev/") {
				c.Warn(agents.WriteKernelFile(c, nfsControl+"/unlock_filesystem", m.Point))
			}
		}
	}
	if err := n.server.stop(ctx, c, daemons...); err != nil {
		return err
	}
	for _, file := range []string{scopeFile, nameFile} {
		_ = c.Env.FS.Remove(file) // the start may not have got this far
	}
	for _, dir := range trackerFolders {
		if err := unbindState(ctx, c, dir); err != nil {
			return err
		}
	}
	if err := DetachClients(ctx, c); err != nil {
		return err
	}
	_ = c.Env.FS.Remove(ownerFile) // the start may not have got this far
	return nil
}

func (n nfsServer) status(ctx context.Context, c *agents.Call) error {
	if !n.ownsServer(c) {
		c.LogNotRunning("NFS Server %s is not running.", c.Name)
		return agents.Quiet(agents.NotRunning)
	}
	if err := n.checkState(c); err != nil {
		return err
	}
	trackers, _ := clientTracking(c)
	return nfsCheck(ctx, c, agents.Generic, slices.Concat(nfsDaemons, trackers)...)
}

// checkState checks that a start has come to its end, and that the state is still in its place.
func (nfsServer) checkState(c *agents.Call) error {
	_, folders := clientTracking(c)
	if !c.Exists(nameFile) || slices.ContainsFunc(folders, func(dir string) bool { return !isBound(c, dir) }) {
		return agents.Fail(agents.Generic, "%s: the NFS server is not using the service's state directory",
			c.Instance())
	}
	return nil
}

func (n nfsServer) recover(ctx context.Context, c *agents.Call) error {
	if err := n.checkState(c); err != nil {
		return err
	}
	trackers, _ := clientTracking(c)
	return n.server.repair(ctx, c, slices.Concat(nfsDaemons, trackers)...)
}

// updateClient adds a client to a list, or drops it. A call without the resource's parameters comes from rpc.statd,
// and is for all attached lists. Its del-client is ignored, because rpc.statd also sends that when the server stops.
func (n nfsServer) updateClient(ctx context.Context, c *agents.Call) error {
	if len(c.Args) == 0 {
		return agents.Fail(agents.BadArguments, "%s needs the name of a client", c.Action)
	}
	client, add := c.Args[0], c.Action == "add-client"
	if !isClientName(client) {
		return agents.Fail(agents.BadArguments, "%q is not a valid NFS client name", client)
	}
	if c.Param("path") == "" {
		var faults []error
		for _, list := range attachedNames(c) {
			if add {
				faults = append(faults, addClients(c, varNFS, attachedLists+"/"+list, client))
			}
		}
		return errors.Join(faults...)
	}
	if err := n.verify(ctx, c); err != nil {
		return err
	}
	top, dir := c.Param("path"), c.Param("nfspath")+"/statd"
	if add {
		return addClients(c, top, dir, client)
	}
	recent, err := stateFolder(c, top, dir+"/"+recentClients)
	if err != nil {
		return err
	}
	defer recent.Close()
	if err := recent.Remove(client); err != nil && !agents.IsMissing(err) {
		return agents.Fail(agents.Generic, "drop NFS client %s: %w", client, err)
	}
	return nil
}
