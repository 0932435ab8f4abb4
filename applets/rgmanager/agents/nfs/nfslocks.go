package nfs

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/network"
)

// This file moves the locks of NFS version 3 with a service. Such a client does not notice that its server has lost
// its locks, so the new server must notify it. The client can reclaim the locks only during the server's grace period,
// and only once the exports and the address are there:
//
//  1. nfsserver, or a file system with nfslock, attaches its list of clients: it bind-mounts the list from the shared
//     disk below /var/lib/nfs. rpc.statd adds each new client to all attached lists, so they survive a power loss.
//  2. nfsserver, or an address with nfslock, begins a grace period.
//  3. Each address that is added during that period notifies the clients.
//
// A list is a folder with two folders, which have an empty file for each client. Each notification carries a state
// number, which tells the client that the server has restarted since the last one.
//
// varNFS is /var/lib/nfs, and nfsRun is where the agents of this node share their state. nfsThreads is 0 while the
// kernel's server is not running.
const (
	// formerClients had locks before the last start, and recentClients since then.
	formerClients = "sm"
	recentClients = "sm-ha"
	// attachedLists, below varNFS, has a mount of each list, because the user of rpc.statd
	// may have no right to enter an exported file system.
	attachedLists = "haobox/lists"
	// noticeFolders, below varNFS, has a folder for each run of sm-notify.
	noticeFolders = "haobox/notices"

	// pendingFolder has a file with the clients of each attached list. It moves to notifiedFolder
	// when an address has notified them. So nobody needs the disk of another service.
	pendingFolder  = nfsRun + "/untold"
	notifiedFolder = nfsRun + "/told"
	// ownClients had locks on this node when its server last restarted.
	ownClients = notifiedFolder + "/node"
	// graceFile has the state number of the last grace period that an agent began.
	graceFile = nfsRun + "/grace"
	// stateUsedFile exists if an address with nfslock has left this node since that grace period began. Its clients
	// have seen the state number, and would ignore it if the address came back.
	stateUsedFile = nfsRun + "/spent"
	// nameFile has the parameter krbhost of an nfsserver, from the end of its start.
	nameFile = nfsRun + "/name"
	// lockdGrace reads N during lockd's grace period, and ends it when Y is written.
	lockdGrace = "/proc/fs/lockd/nlm_end_grace"

	// graceFresh is how long a grace period is good for a further address. Our choice:
	// the shortest period that the kernel takes; the default is 90 s.
	graceFresh = 10 * time.Second
	// noticeMinutes is how long sm-notify tries to reach a client. Our choice: after the
	// grace period a notice is of no use.
	noticeMinutes = "2"
	// namedNoticeLimit bounds the notice that needs the name service. Our choice.
	namedNoticeLimit = 5 * time.Second
	// stateEpoch is 2020-01-01 in Unix time. A state number is odd and has 31 bits
	// (X/Open XNFS, chapter 11), so one that counts seconds from here lasts until 2054.
	stateEpoch = 1577836800
)

// listName tells the list of this resource from the others on the node.
func listName(c *agents.Call) string { return url.PathEscape(c.Instance()) }

func attachedList(c *agents.Call) string { return attachedLists + "/" + listName(c) }

// isClientName reports whether a name from the network can be that of a client and of a file.
func isClientName(name string) bool {
	if name == "" || len(name) > 255 {
		return false
	}
	return name[0] != '.' && agents.Alphanumeric(name, ".-_:%")
}

// clientsIn lists the clients in a folder of a list.
func clientsIn(list *os.Root, dir string) (names []string, err error) {
	entries, err := fs.ReadDir(list.FS(), dir)
	for _, e := range entries {
		if e.Type().IsRegular() && isClientName(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// statdFolder is where rpc.statd keeps its own list, "sm": Debian and RHEL differ.
func statdFolder(c *agents.Call) string {
	if c.Exists(varNFS + "/statd/sm") {
		return varNFS + "/statd"
	}
	return varNFS
}

// statdClients lists the hosts that rpc.statd watches on this node.
func statdClients(c *agents.Call) []string {
	root, err := c.Env.FS.OpenRoot(statdFolder(c))
	if err != nil {
		return nil
	}
	defer root.Close()
	names, _ := clientsIn(root, "sm") // it is missing where rpc.statd never ran
	for i, name := range names {
		// The file has the name from the name service; its sixth field has the address.
		text, _ := root.ReadFile("sm/" + name) // If it cannot be read, the name serves instead.
		if f := strings.Fields(string(text)); len(f) > 5 && isClientName(f[5]) {
			names[i] = f[5]
		}
	}
	return names
}

// addClients adds recent clients to the list dir, below top, and returns when they are on the disk.
func addClients(c *agents.Call, top, dir string, names ...string) error {
	recent, err := stateFolder(c, top, dir+"/"+recentClients)
	if err != nil {
		return err
	}
	defer recent.Close()
	for _, name := range names {
		if info, err := recent.Lstat(name); err == nil && info.Mode().IsRegular() {
			continue
		}
		f, err := recent.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if err != nil {
			return fmt.Errorf("keep NFS client %s: %w", name, err)
		}
	}
	self, err := recent.Open(".")
	if err != nil {
		return err
	}
	return errors.Join(self.Sync(), self.Close())
}

// attachClients attaches the list dir, below top, and records who must be notified:
//  1. It makes the two folders of the list, if they are missing.
//  2. The recent clients become former ones, because this start is a restart for them. All former clients are pending.
//  3. The clients that already have locks on this node become the recent ones.
//  4. It lets rpc.statd write to the list, and mounts the list below attachedLists.
func attachClients(ctx context.Context, c *agents.Call, top, dir string) error {
	former, err := stateFolder(c, top, dir+"/"+formerClients)
	if err != nil {
		return err
	}
	c.Warn(former.Close())
	var watched []string
	if nfsThreads(c) > 0 {
		watched = statdClients(c) // rpc.statd does not report them again
	}
	if err := addClients(c, top, dir); err != nil { // Without names, this only makes the folder recentClients.
		return err
	}
	list, err := stateFolder(c, top, dir)
	if err != nil {
		return err
	}
	defer list.Close()
	recent, err := clientsIn(list, recentClients)
	for _, name := range recent {
		err = errors.Join(err, list.Rename(recentClients+"/"+name, formerClients+"/"+name))
	}
	names, readErr := clientsIn(list, formerClients)
	if err := errors.Join(err, readErr, addClients(c, top, dir, watched...)); err != nil {
		return fmt.Errorf("read the list of NFS clients in %s: %w", path.Join(top, dir), err)
	}
	forgetList(c)
	if err := c.WriteText(pendingFolder+"/"+listName(c), strings.Join(names, "\n"), 0o600); err != nil {
		return err
	}
	// rpc.statd runs as the owner of its own list, who may have another number on each node.
	like := "--reference=" + c.Env.FS.Path(statdFolder(c)+"/sm")
	recentFolder := c.Env.FS.Path(path.Join(top, dir, recentClients))
	if err := c.ExecChecked(ctx, agents.QueryLimit, "chown", "-h", like, "--", recentFolder); err != nil {
		return err
	}
	return bindState(ctx, c, top, dir, attachedList(c))
}

// forgetList removes the file with the pending or notified clients of this resource's list.
func forgetList(c *agents.Call) {
	for _, dir := range []string{pendingFolder, notifiedFolder} {
		_ = c.Env.FS.Remove(dir + "/" + listName(c)) // it is in one of them at most
	}
}

// attachedNames lists the names of the lists that are attached on this node.
func attachedNames(c *agents.Call) (names []string) {
	entries, _ := c.Env.FS.ReadDir(varNFS + "/" + attachedLists) // it is missing before the first start
	for _, e := range entries {
		if isBound(c, attachedLists+"/"+e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names
}

// saveClients brings an attached list up to date while the server still runs. It drops the
// clients that were notified and did not come back in a whole grace period.
func saveClients(c *agents.Call, list string) error {
	if nfsThreads(c) == 0 {
		return nil
	}
	dir := attachedLists + "/" + list
	if err := addClients(c, varNFS, dir, statdClients(c)...); err != nil {
		return err
	}
	// Other nodes use the list of a cluster file system at the same time.
	if strings.HasPrefix(list, "clusterfs:") {
		return nil
	}
	if !c.Exists(notifiedFolder+"/"+list) || inGrace(c) {
		return nil
	}
	former, err := stateFolder(c, varNFS, dir+"/"+formerClients)
	if err != nil {
		return err
	}
	defer former.Close()
	names, err := clientsIn(former, ".")
	for _, name := range names {
		err = errors.Join(err, former.Remove(name))
	}
	return err
}

// DetachClients detaches the list of clients of a resource that stops. It works without the resource's parameters.
func DetachClients(ctx context.Context, c *agents.Call) error {
	if !slices.Contains(attachedNames(c), listName(c)) {
		return nil
	}
	c.Warn(saveClients(c, listName(c)))
	forgetList(c)
	return unbindState(ctx, c, attachedList(c))
}

func inGrace(c *agents.Call) bool { return strings.HasPrefix(c.ReadText(lockdGrace), "N") }

// awaitedClients lists who may reclaim locks on this node.
func awaitedClients(c *agents.Call) []string { return listedClients(c, pendingFolder, notifiedFolder) }

func listedClients(c *agents.Call, folders ...string) (names []string) {
	for _, dir := range folders {
		entries, _ := c.Env.FS.ReadDir(dir) // it is missing until it is needed
		for _, e := range entries {
			names = append(names, strings.Fields(c.ReadText(dir+"/"+e.Name()))...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stateNumbers returns the number of the last grace period, and that of one which begins
// now. A client ignores a notice with the number that it saw last, whichever node sends it.
func stateNumbers(c *agents.Call) (last, now int64) {
	last, _ = strconv.ParseInt(c.ReadText(graceFile), 10, 32) // 0 before the first one
	return last, max(c.Env.Clock.Now().Unix()-stateEpoch, 0)*2 + 1
}

// recordGracePeriod runs after a start of the kernel's server, and saves a new state number. own are the clients that
// had locks on this node before the start. If no client is awaited, it ends lockd's grace period at once.
func recordGracePeriod(c *agents.Call, own []string) error {
	last, now := stateNumbers(c)
	// The number must be odd, and higher than the last one even if the clock has gone back.
	number := strconv.FormatInt(max(now, last+2)|1, 10)
	err := errors.Join(c.WriteText(ownClients, strings.Join(own, "\n"), 0o600), c.WriteText(graceFile, number, 0o600))
	if err != nil {
		return err
	}
	_ = c.Env.FS.Remove(stateUsedFile) // if it is there
	awaited := awaitedClients(c)
	if len(awaited) == 0 {
		if inGrace(c) {
			// The kernel ends the period of version 4 by itself, when all clients have reclaimed.
			c.Warn(agents.WriteKernelFile(c, lockdGrace, "Y"))
		}
		return nil
	}
	if !inGrace(c) && mountsVersion3(c) {
		c.Errorf("%d clients of NFS version 3 cannot reclaim their locks: this node has NFS mounts of its own, "+
			"which keep lockd from starting a new grace period; mount them with nolock or version 4", len(awaited))
	}
	return nil
}

// mountsVersion3 reports whether this node may use lockd as a client.
func mountsVersion3(c *agents.Call) bool {
	mounts, err := agents.Mounts(c)
	return err != nil || slices.ContainsFunc(mounts, func(m agents.Mount) bool { return m.Type == "nfs" })
}

// restart restarts the kernel's server, which is the only way to begin a new grace period. The exports stay. All
// clients of this node lose their locks, so they are notified from each of its addresses.
func (n nfsd) restart(ctx context.Context, c *agents.Call) error {
	count := nfsThreads(c)
	if count == 0 {
		return nil
	}
	own := statdClients(c)
	if inGrace(c) {
		own = append(own, strings.Fields(c.ReadText(ownClients))...) // they may not be back yet
	}
	net, err := n.Net()
	if err != nil {
		return err
	}
	if err := n.endThreads(ctx, c); err != nil {
		return err
	}
	if err := n.setThreads(ctx, c, count); err != nil {
		return err
	}
	watchReclaims(ctx, c)
	if err := recordGracePeriod(c, own); err != nil {
		return err
	}
	state, err := net.State()
	if err != nil {
		return err
	}
	var servers []string
	for _, a := range state.Addrs {
		if a := a.Prefix.Addr(); a.IsGlobalUnicast() {
			servers = append(servers, a.String())
		}
	}
	return notifyClients(ctx, c, agents.QueryLimit, "node", servers)
}

// notifyClients tells the awaited clients that these servers have restarted, during a grace period
// only: a client forgets a lock that it fails to reclaim. name is that of the folder for sm-notify.
func notifyClients(
	ctx context.Context, c *agents.Call, limit time.Duration, name string, servers []string, options ...string,
) error {
	clients, dir := awaitedClients(c), varNFS+"/"+noticeFolders+"/"+name
	state, _ := stateNumbers(c)
	if len(clients) == 0 || len(servers) == 0 {
		return nil
	}
	if state == 0 || !inGrace(c) { // With state 0, no agent has begun a grace period on this node.
		return nil
	}
	servers = slices.Concat(servers, strings.Fields(c.ReadText(nameFile)))
	if root, err := c.Env.FS.OpenRoot(path.Dir(dir)); err == nil {
		c.Warn(errors.Join(root.RemoveAll(name), root.Close()))
	}
	root, err := stateFolder(c, varNFS, noticeFolders+"/"+name)
	if err != nil {
		return err
	}
	defer root.Close()
	// Build a state folder for sm-notify, which notifies each client that has a file in sm.bak.
	err = errors.Join(root.Mkdir("sm", 0o700), root.Mkdir("sm.bak", 0o700),
		root.WriteFile("state", binary.NativeEndian.AppendUint32(nil, uint32(state)), 0o600))
	for _, client := range clients {
		var text strings.Builder
		for _, server := range servers {
			// A record of rpc.statd. sm-notify reads only the last two fields.
			fmt.Fprintf(&text, "0100007f 000186b5 00000003 00000010 %032d %s %s\n", 0, client, server)
		}
		err = errors.Join(err, root.WriteFile("sm.bak/"+client, []byte(text.String()), 0o600))
	}
	realDir := c.Env.FS.Path(dir)
	if err == nil { // sm-notify runs as the owner of its folder
		err = c.ExecChecked(ctx, agents.QueryLimit, "chown", "-R", "--reference="+c.Env.FS.Path(statdFolder(c)+"/sm"),
			"--", realDir)
	}
	if err == nil {
		// With -n, sm-notify sends the state number that was written above, instead of increasing it.
		err = c.ExecChecked(ctx, limit, "sm-notify",
			append([]string{"-n", "-m", noticeMinutes, "-P", realDir}, options...)...)
	}
	if err != nil {
		return fmt.Errorf("tell %d NFS clients of %s to reclaim their locks: %w", len(clients), servers[0], err)
	}
	return nil
}

// WithLocks makes NFS locks follow the addresses of the agent ip.
func WithLocks(m agents.Machine, ip *agents.Agent) *agents.Agent {
	n := nfsd{m}
	start, stop := ip.Start, ip.Stop
	ip.Start = func(ctx context.Context, c *agents.Call) error {
		if !c.Bool("nfslock") && !clientsMayAwaitNotice(c) {
			return start(ctx, c)
		}
		return n.withLock(ctx, c, func() error { return n.addAddress(ctx, c, start) })
	}
	ip.Stop = func(ctx context.Context, c *agents.Call) error {
		if err := stop(ctx, c); err != nil {
			return err
		}
		a, addressErr := network.AddressOf(c)
		movesLocks := addressErr == nil && c.Bool("nfslock")
		// On a cluster file system, the locks that this node holds would block the clients on the next node.
		if movesLocks && nfsThreads(c) > 0 {
			unlockErr := agents.WriteKernelFile(c, nfsControl+"/unlock_ip", a.String())
			c.Warn(errors.Join(unlockErr, c.WriteText(stateUsedFile, "", 0o600)))
		}
		return nil
	}
	return ip
}

// clientsMayAwaitNotice reports whether an agent has begun a grace period that still lasts, or whose clients no
// address has notified yet.
func clientsMayAwaitNotice(c *agents.Call) bool {
	if !c.Exists(graceFile) {
		return false
	}
	return inGrace(c) || len(listedClients(c, pendingFolder)) > 0
}

// needsNewGrace reports whether the running server has clients, and no grace period that a further address can use.
func needsNewGrace(c *agents.Call) bool {
	last, now := stateNumbers(c)
	unused := inGrace(c) && last > 0 && !c.Exists(stateUsedFile)
	// State numbers grow by two each second.
	fresh := max(now-last, last-now)/2 < int64(graceFresh/time.Second)
	if unused && fresh {
		return false
	}
	hasClients := len(awaitedClients(c)) > 0 || len(statdClients(c)) > 0
	return hasClients && nfsThreads(c) > 0
}

// addAddress runs the start of an address inside a grace period, and tells the clients.
func (n nfsd) addAddress(ctx context.Context, c *agents.Call, start agents.Action) error {
	a, err := network.AddressOf(c)
	if err != nil {
		return err
	}
	net, err := n.Net()
	if err != nil {
		return err
	}
	if state, err := net.State(); err != nil || state.Find(a) != nil {
		// If the address is here already, so are the locks of its clients. If that is unknown, restart nothing.
		return start(ctx, c)
	}
	if c.Bool("nfslock") && needsNewGrace(c) {
		c.Infof("Restarting the NFS server, so that the clients of %v can reclaim their locks", a)
		if err := n.restart(ctx, c); err != nil {
			return err
		}
	}
	if err := start(ctx, c); err != nil {
		return err
	}
	clients, server := awaitedClients(c), a.String()
	if len(clients) == 0 {
		return nil
	}
	if !inGrace(c) {
		c.Errorf("%d NFS clients lose their locks: %s was added after the grace period; raise grace-time in nfs.conf",
			len(clients), server)
		return nil
	}
	c.Infof("Telling %d NFS clients to reclaim their locks from %s", len(clients), server)
	if err := notifyClients(ctx, c, agents.QueryLimit, server, []string{server}); err != nil {
		c.Errorf("%v", err) // the service is of more use without these locks than not at all
		return nil
	}
	// Once more from the address itself and with its name, for firewalls and for clients that
	// compare names. sm-notify refuses this if the address has no name.
	if err := notifyClients(ctx, c, namedNoticeLimit, server+"-named", []string{server}, "-v", server); err != nil {
		c.Debugf("%v", err)
	}
	pending, _ := c.Env.FS.ReadDir(pendingFolder) // it is missing without lists
	for _, e := range pending {
		c.Warn(c.Env.FS.Rename(pendingFolder+"/"+e.Name(), notifiedFolder+"/"+e.Name()))
	}
	return nil
}

// WithClients wraps the start of a file system. With nfslock, it then attaches the list of NFS clients on that file
// system. The start succeeds even if that fails, because the file system may be read-only or full.
func WithClients(m agents.Machine, start agents.Action) agents.Action {
	return func(ctx context.Context, c *agents.Call) error {
		if err := start(ctx, c); err != nil || !c.Bool("nfslock") {
			return err
		}
		n := nfsd{m}
		err := n.withLock(ctx, c, func() error {
			// outdated names rpc.statd if that is running without our options. It is then restarted.
			outdated, err := n.prepareStatd(ctx, c)
			if err != nil {
				return err
			}
			return errors.Join(attachClients(ctx, c, c.Param("mountpoint"), ".clumanager/statd"),
				n.stop(ctx, c, outdated...), n.start(ctx, c, outdated...))
		})
		if err != nil {
			c.Warnf("NFS locks do not move with %s: %v", c.Instance(), err)
		}
		return nil
	}
}

// ReleaseMount makes the NFS server let go of a file system that is about to be unmounted.
func ReleaseMount(ctx context.Context, c *agents.Call, m agents.Machine, here *agents.Mount) {
	// The kernel frees a whole file system, and other services may have subvolumes of it.
	if here.Type == "btrfs" && !c.Bool("nfslock") {
		return
	}
	if nfsThreads(c) == 0 {
		return
	}
	c.Warn(agents.WriteKernelFile(c, nfsControl+"/unlock_filesystem", here.Point))
	// Before Linux 6.9 that frees only the locks of version 3.
	mayRestart := slices.ContainsFunc([]string{"nfslock", "force_unmount", "nfsrestart"}, c.Bool)
	if mayRestart && openInVersion4(c, here) {
		RestartToFree(ctx, c, m, here)
	}
}

// openInVersion4 reports whether clients of version 4 have files of a file system open.
func openInVersion4(c *agents.Call, here *agents.Mount) bool {
	var major, minor int
	if _, err := fmt.Sscanf(here.Device, "%d:%d", &major, &minor); err != nil {
		return false
	}
	clients, _ := c.Env.FS.ReadDir(nfsControl + "/clients") // it is there since Linux 5.3
	return slices.ContainsFunc(clients, func(e fs.DirEntry) bool {
		return strings.Contains(c.ReadText(nfsControl+"/clients/"+e.Name()+"/states"),
			fmt.Sprintf(`superblock: "%02x:%02x:`, major, minor))
	})
}

// RestartToFree restarts the NFS server, which then closes all files that it has open on the file system.
func RestartToFree(ctx context.Context, c *agents.Call, m agents.Machine, here *agents.Mount) {
	n := nfsd{m}
	c.Warnf("Restarting the NFS server to free %s", here.Point)
	c.Warn(n.withLock(ctx, c, func() error { return n.restart(ctx, c) }))
}
