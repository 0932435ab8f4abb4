// This file collects the facts that the checks judge.
//
// Each check has a question: a method of examiner that does the I/O. All questions run at the same time, each with a
// time limit, because any of them may hang on a dead disk or server. A question does not write to the Facts. It
// returns an answer, which is a function that does. So a late answer can be dropped without a data race. A nil answer
// without an error means that there is nothing to add.

package doctor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	zvmdriver "github.com/haobox/haobox/applets/fence_zvm/driver"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fenced/fenceexec"
	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/firewalld"
	"github.com/haobox/haobox/platform/host"
	netprobe "github.com/haobox/haobox/platform/probe"
)

// These limits of the checks are our choice: an answer that takes longer is too slow for a cluster as well. haobox(8)
// lists them.
const (
	machineLimit   = 15 * time.Second // files and programs of this machine; all questions may share one slow processor
	corosyncLimit  = 15 * time.Second // corosync of this node
	nameLimit      = 15 * time.Second // the name service
	memberLimit    = 3 * time.Second  // other nodes, which answer at once
	diskLimit      = 15 * time.Second // all block devices; qdiskd gives up a disk earlier
	fenceLimit     = 60 * time.Second // all fence devices together
	progressDelay  = 4 * time.Second  // until the person is told what takes so long
	questionsGrace = 2 * time.Second  // for a question to end by its limit with half an answer
)

// errRoot is the answer to other users.
var errRoot = errors.New("only root can check this: run this command as root")

// Gather collects the facts about this node for Judge. It asks all questions at the same time; only those that log in
// at z/VM wait for another one. If some take long, it names them in a line on env.Stderr.
//
// A question that hangs in the kernel outlasts the call. questions counts each until it has really ended.
func Gather(ctx context.Context, env platform.Env, questions *sync.WaitGroup) (*Facts, error) {
	e := examiner{env, &firstLogin{fenced: api.NewClient(env.FS).WithLimit(corosyncLimit), done: make(chan struct{})}}
	hostname, err := env.Hostname()
	if err != nil {
		return nil, fmt.Errorf("ask for the host name: %w", err)
	}
	base := &Facts{
		Unanswered: map[string]string{}, Host: hostname, Arch: runtime.GOARCH, Local: host.Local(),
		Program: "/usr/sbin/haobox", FromDrivers: map[string]finding.List{},
	}
	base.Embedded = !localnode.OnCorosync(env)
	e.readConfig(ctx, base)
	base.Guest = machineid.Read(e.env.FS).ZVMGuest()
	sayWaiting := func(checks []string) {
		fmt.Fprintf(e.env.Stderr, "waiting for an answer about %s\n", strings.Join(checks, ", "))
	}
	f := e.gather(ctx, base, questions, sayWaiting, checks())
	return f, ctx.Err()
}

// gather asks all questions, and returns a copy of base with their answers. Each question adds itself to running until
// it has ended. After progressDelay, waiting is called once with the checks that have no answer yet.
func (e examiner) gather(
	ctx context.Context, base *Facts, running *sync.WaitGroup, waiting func(checks []string), all []check,
) *Facts {
	all = slices.DeleteFunc(slices.Clone(all), func(c check) bool { return c.ask == nil })
	type result struct {
		check string
		limit time.Duration
		set   answer
		err   error
	}
	// Each question sends two results: its own, and a timeout soon after its context has ended. The first one counts.
	// The channel holds them all, so no sender blocks after this function has returned.
	results := make(chan result, 2*len(all))
	for _, q := range all {
		ctx, cancel := context.WithTimeout(ctx, q.limit)
		running.Go(func() {
			set, err := q.ask(e, ctx, base)
			results <- result{q.name, q.limit, set, err}
		})
		context.AfterFunc(ctx, func() {
			time.AfterFunc(questionsGrace, func() {
				results <- result{q.name, q.limit, nil, context.DeadlineExceeded}
			})
		})
		defer cancel() // This runs when gather returns, and so ends the questions that are still at work.
	}
	// out shares the maps Unanswered and FromDrivers with base. Only this goroutine uses them: no question reads them.
	out := *base
	seen := map[string]bool{}
	slow := time.NewTimer(progressDelay)
	defer slow.Stop()
	for len(seen) < len(all) {
		var r result
		select {
		case r = <-results:
		case <-slow.C:
			var left []string
			for _, q := range all {
				if !seen[q.name] {
					left = append(left, q.name)
				}
			}
			waiting(left)
			continue
		}
		if seen[r.check] {
			continue
		}
		seen[r.check] = true
		switch {
		case errors.Is(r.err, context.DeadlineExceeded), errors.Is(r.err, os.ErrDeadlineExceeded):
			out.Unanswered[r.check] = fmt.Sprintf("no answer within %v", phrase.Duration(r.limit))
		case errors.Is(r.err, fs.ErrPermission):
			out.Unanswered[r.check] = errRoot.Error()
		case r.err != nil:
			out.Unanswered[r.check] = r.err.Error()
		case r.set != nil:
			r.set(&out)
		}
	}
	return &out
}

// readConfig reads cluster.conf and what the daemons run with.
func (e examiner) readConfig(ctx context.Context, f *Facts) {
	f.File, f.StaysOut = localnode.File(e.env), stayout.Current(e.env.FS)
	text, err := e.env.FS.ReadFile(f.File)
	switch {
	case errors.Is(err, fs.ErrPermission):
		f.Unanswered["config"] = errRoot.Error()
		return
	case errors.Is(err, fs.ErrNotExist):
		return
	case err != nil:
		f.Fault = err.Error()
		return
	}
	doc, err := config.Parse(f.File, text)
	if err != nil {
		f.Fault = err.Error()
		return
	}
	f.Conf, f.Rules = config.Decode(doc), localnode.Rules(ctx, e.env, doc, nil)
	f.resources = f.resourceSet()
	f.OCF = map[resource.OCFAgent]*resource.Rule{}
	doc.Root.Walk(func(el *xmldoc.Element) {
		a, ok := resource.ParseOCFAgent(el.Get("agent"))
		isOCF := ok && el.Name == "ocf"
		if isOCF && f.OCF[a] == nil {
			f.OCF[a] = a.Rule(ctx, e.env.FS, e.env.Runner)
		}
	})
	if info, err := e.env.FS.Stat(f.File); err == nil {
		f.Mode = info.Mode()
	}
	// Running stays nil if there is no running configuration that can be read.
	f.Running, _ = localnode.ReadConfig(e.env, config.RunningPath, localnode.Running)
}

// examiner has the questions, each in a method that is mostly named after its check. They get the facts of readConfig,
// in which Conf is nil without a usable cluster.conf. An answer that comes with an error is dropped.
type examiner struct {
	env   platform.Env
	login *firstLogin
}

// cluster asks corosync for its status, and compares its settings with cluster.conf.
func (e examiner) cluster(ctx context.Context, f *Facts) (answer, error) {
	engine, err := localnode.Observe(ctx, e.env, f.Conf, corosync.Config{Limit: corosyncLimit})
	switch {
	case errors.Is(err, cluster.ErrNotRunning):
		if f.Conf == nil {
			return nil, nil
		}
		differences := localnode.StackOf(e.env).CompareStopped(ctx, f.Conf)
		return func(f *Facts) { f.Match.Differences = differences }, nil
	case errors.Is(err, localnode.ErrConfig):
		return nil, nil
	case errors.Is(err, corosync.ErrNotAllowed):
		return nil, errRoot
	}
	if err != nil {
		return nil, err
	}
	defer engine.Close()
	s, err := engine.Status(ctx)
	if err != nil {
		return nil, err
	}
	_, m, err := localnode.Fit(ctx, e.env, cmp.Or(f.Running, f.Conf), corosync.Config{Limit: corosyncLimit})
	return func(f *Facts) { f.Status, f.Match = &s, m }, err
}

// others returns the first address of each other node, by the node's name. f.Conf must not be nil.
func (e examiner) others(ctx context.Context, f *Facts) map[string]netip.Addr {
	out := map[string]netip.Addr{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, n := range f.Conf.Nodes {
		all.Go(func() {
			found, _ := host.Addresses(ctx, e.env.Runner, n.Host()) // The check "names" reports a failure.
			if len(found) == 0 {
				return
			}
			if slices.Contains(f.Local, found[0].Unmap()) || found[0].IsLoopback() {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.Name] = found[0].Unmap()
		})
	}
	all.Wait()
	return out
}

// members asks the other nodes which version of cluster.conf they have, and computes this node's checksums to compare.
func (e examiner) members(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil || len(f.Conf.Nodes) < 2 {
		return nil, nil
	}
	if os.Geteuid() != 0 { // the key of the cluster is root's
		return nil, errRoot
	}
	keys := configapply.KeysOf(e.env, f.Conf)
	self := configapply.NewPeerState(e.env, localnode.DisplayName(ctx, e.env, f.Conf), f.Conf).Own
	self.Version = 0 // Without a version, this process only observes, and offers no file to the others.
	state := func() configapply.PeerState { return configapply.PeerState{Keys: keys, Own: self} }
	const anyPort = 0
	p, err := configapply.OpenPeers(anyPort, state, nil)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	nodes := map[string]netip.AddrPort{}
	for name, a := range e.others(ctx, f) {
		nodes[name] = netip.AddrPortFrom(a, uint16(configapply.PeerPort(f.Conf)))
	}
	heard := p.QueryVersions(ctx, e.env.Clock, memberLimit, nodes)
	sum, running := keys.Sum(f.Conf.Doc.Bytes()), []byte(nil)
	if f.Running != nil {
		running = configapply.KeysOf(e.env, f.Running).Sum(f.Running.Doc.Bytes())
	}
	return func(f *Facts) { f.Members, f.Sum, f.RunningSum = heard, sum, running }, nil
}

// corosync finds the version of the installed corosync, which is "" without one, and the options with which
// corosync.conf would be made for it.
func (e examiner) corosync(ctx context.Context, f *Facts) (answer, error) {
	var out bytes.Buffer
	_, err := e.env.Runner.Run(ctx,
		platform.Cmd{Path: "corosync", Args: []string{"corosync", "-v"}, Stdout: &out, Limit: machineLimit})
	notInstalled := errors.Is(err, fs.ErrNotExist) || errors.Is(err, exec.ErrNotFound)
	if err != nil && !notInstalled {
		return nil, err
	}
	version, _, _ := strings.Cut(out.String(), "\n")
	o, fault := corosyncconf.Options{Crypto: localnode.Crypto(e.env)}, ""
	if f.Conf != nil {
		if err := localnode.ForCorosync(ctx, e.env, f.Conf, &o); err != nil {
			fault = err.Error()
		}
	}
	return func(f *Facts) { f.Corosync, f.CorosyncFault, f.Options = version, fault, o }, nil
}

// names looks up the addresses of all hosts in cluster.conf, and the names of those addresses.
func (e examiner) names(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil {
		return nil, nil
	}
	found, back, silent := map[string][]netip.Addr{}, map[netip.Addr][]string{}, []string{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, name := range firewall.Hosts(f.Conf) {
		all.Go(func() {
			addresses, err := host.Addresses(ctx, e.env.Runner, name)
			reverse := map[netip.Addr][]string{}
			for i, a := range addresses {
				addresses[i] = a.Unmap()
				reverse[a.Unmap()] = host.Names(ctx, a.Unmap())
			}
			mu.Lock()
			defer mu.Unlock()
			found[name] = addresses
			if err != nil {
				silent = append(silent, name)
			}
			maps.Copy(back, reverse)
		})
	}
	all.Wait()
	slices.Sort(silent)
	return func(f *Facts) { f.Names, f.Reverse, f.Unresolved = found, back, silent }, nil
}

// ports finds the UDP ports that are in use, and the name of the program that has each, as far as /proc shows it.
func (e examiner) ports(context.Context, *Facts) (answer, error) {
	sockets := map[string]int{} // by inode
	for _, file := range []string{"/proc/net/udp", "/proc/net/udp6"} {
		text, err := e.env.FS.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // A kernel without IPv6 lacks the second file.
			return nil, err
		}
		readSockets(string(text), sockets)
	}
	used := map[int]string{}
	for _, port := range sockets {
		used[port] = ""
	}
	processes, err := e.env.FS.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	for _, p := range processes {
		dir := "/proc/" + p.Name()
		// Errors are ignored: the entry may not be a process, or the process has ended or belongs to another user.
		open, _ := e.env.FS.ReadDir(dir + "/fd")
		for _, fd := range open {
			link, _ := e.env.FS.Readlink(dir + "/fd/" + fd.Name())
			inode, is := strings.CutPrefix(link, "socket:[")
			if port, known := sockets[strings.TrimSuffix(inode, "]")]; is && known {
				name, _ := e.env.FS.ReadFile(dir + "/comm")
				used[port] = strings.TrimSpace(string(name))
			}
		}
	}
	return func(f *Facts) { f.UDP = used }, nil
}

// firewall asks firewalld about the interfaces with addresses of this node.
func (e examiner) firewall(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil {
		return nil, nil
	}
	ports := f.neededPorts()
	if _, err := e.env.FS.Stat(api.ModclusterdSocket); err == nil {
		ports = append(ports, modclusterdPort)
	}
	var closed []Zone
	running := false
	err := firewall.With(ctx, e.env, func(c *firewalld.Conn) {
		nodes := firewall.Resolve(ctx, e.env, firewall.Hosts(f.Conf)...)
		running = nodes.Own != nil // With calls this only if firewalld runs. It counts only on a node.
		if nodes.Missing(c, ports) == nil {
			return
		}
		// The fix must also open the ports that are needed only at times, such as that of invitations.
		for _, r := range nodes.Missing(c, append(ports, firewall.Ports(f.Conf)...)) {
			i := slices.IndexFunc(closed, func(z Zone) bool { return z.Name == r.Zone })
			if i < 0 {
				i = len(closed)
				closed = append(closed, Zone{Name: r.Zone})
			}
			closed[i].Ports = append(closed[i].Ports, r.Port)
		}
	})
	if err != nil {
		return nil, err
	}
	return func(f *Facts) { f.Closed, f.Firewall = closed, running }, nil
}

// servicePorts asks rgmanager what the firewalls of all nodes do with the ports of the services.
func (e examiner) servicePorts(ctx context.Context, _ *Facts) (answer, error) {
	st, err := api.GetStatus.Call(ctx, api.NewClient(e.env.FS).WithLimit(corosyncLimit))
	if err != nil {
		return nil, nil // Other checks report an rgmanager that does not answer.
	}
	return func(f *Facts) { f.Nodes = st.Nodes }, nil
}

// openFirewall is "doctor --fix" for a zone.
func openFirewall(ctx context.Context, z *Zone) error {
	ctx, cancel := context.WithTimeout(ctx, fixLimit)
	defer cancel()
	c, err := firewalld.Connect(ctx)
	if err != nil {
		return err
	}
	c.AddService(z.Name, firewallService, z.Ports)
	return c.Err()
}

// clock finds out whether this machine's clock is synchronised and, for root, how far the other nodes' clocks are
// ahead.
func (e examiner) clock(ctx context.Context, f *Facts) (answer, error) {
	synchronised, err := netprobe.Client{}.Synchronised()
	if err != nil {
		return nil, err
	}
	clocks := map[string]time.Duration{}
	if f.Conf != nil && os.Geteuid() == 0 {
		var mu sync.Mutex
		var all sync.WaitGroup
		for name, a := range e.others(ctx, f) {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, memberLimit)
				defer cancel()
				// Many networks block this request, so a node that does not answer is left out.
				if ahead, err := (netprobe.Client{}).Clock(ctx, a); err == nil {
					mu.Lock()
					defer mu.Unlock()
					clocks[name] = ahead
				}
			})
		}
		all.Wait()
	}
	return func(f *Facts) { f.Synchronised, f.Clocks = synchronised, clocks }, nil
}

// kernel finds the modules that are loaded or built in, and those that are installed.
func (e examiner) kernel(context.Context, *Facts) (answer, error) {
	release, err := e.env.FS.ReadFile("/proc/sys/kernel/osrelease")
	if err != nil {
		return nil, err
	}
	dir := "/lib/modules/" + strings.TrimSpace(string(release))
	// A kernel need not have all of these files. One that cannot be read names no modules.
	running, _ := e.env.FS.ReadFile("/proc/modules")
	builtin, _ := e.env.FS.ReadFile(dir + "/modules.builtin")
	systems, _ := e.env.FS.ReadFile("/proc/filesystems")
	// A file system that the kernel lists counts as loaded. Its line may begin with the flag "nodev".
	loaded := readModules(string(running) + string(builtin) + strings.ReplaceAll(string(systems), "nodev", ""))
	var installed map[string]bool
	if text, err := e.env.FS.ReadFile(dir + "/modules.dep"); err == nil {
		installed = readModules(string(text))
	}
	return func(f *Facts) { f.Loaded, f.Installed = loaded, installed }, nil
}

// fencing asks all fence devices for their status. The check stops when fenced has to fence.
func (e examiner) fencing(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil || !slices.ContainsFunc(f.Conf.Nodes, func(n config.Node) bool { return len(n.Methods) > 0 }) {
		return nil, nil
	}
	if os.Geteuid() != 0 {
		return nil, errRoot
	}
	domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(e.env.FS).WithLimit(corosyncLimit))
	if err == nil && len(domain.Victims) > 0 {
		return nil,
			errors.New(`skipped, so as not to delay a fencing that is in progress; "haobox status" shows its progress`)
	}
	checker := ondemand.NewChecker(e.env, f.Conf, ondemand.CheckOptions{Drivers: hypervisor.Drivers(), NoRecord: true})
	// The results are valid also with an error. The only other error is that another check is running, and
	// checkFencing reports the methods without a result as untested in any case.
	results, err := checker.CheckAll(ctx)
	stopped := ""
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		stopped = fmt.Sprintf("no answer within %v", phrase.Duration(fenceLimit))
	case errors.Is(err, context.Canceled):
		stopped = "interrupted"
	}
	return func(f *Facts) { f.Fencing, f.FencingStopped = results, stopped }, nil
}

// agents looks for the fence agents and for the other files that the configuration needs.
func (e examiner) agents(_ context.Context, f *Facts) (answer, error) {
	if f.Conf == nil {
		return nil, nil
	}
	faults, files := map[string]string{}, map[string]bool{}
	for _, d := range f.Conf.FenceDevices {
		if _, err := fenceexec.Find(e.env, d.Agent); err != nil {
			faults[d.Agent] = err.Error()
		}
	}
	for _, file := range f.wantedFiles() {
		_, err := e.env.FS.Stat(file)
		files[file] = err == nil
	}
	hints := method.OptInHints(f.Conf, func(agent string) bool { return fenceexec.IsBuiltin(e.env, agent) })
	return func(f *Facts) { f.Agents, f.Files, f.OptInHints = faults, files, hints }, nil
}

// disks finds the devices that hold the quorum disk of cluster.conf. fault says why the device that cluster.conf names
// cannot be used. err means that the search itself has failed, so nothing is known.
func (e examiner) disks(f *Facts) (found []Disk, fault string, err error) {
	if f.Conf == nil || f.Conf.Quorumd == nil {
		return nil, "", nil
	}
	if os.Geteuid() != 0 {
		return nil, "", errRoot
	}
	paths, fault, err := e.diskPaths(f.Conf.Quorumd.Label, f.Conf.Quorumd.Device)
	if err != nil {
		return nil, "", err
	}
	boot := e.bootText()
	for _, p := range paths {
		d := Disk{Path: p}
		if n, err := blockdev.NumberOf(p); err == nil {
			where, _ := e.env.FS.Readlink("/sys/dev/block/" + n.String())
			d.Bus, d.Type = busOf(where)
			d.AtBoot = onlineAtBoot(d.Bus, boot)
		}
		found = append(found, d)
	}
	return found, fault, nil
}

// diskPaths returns the device files of the quorum disk. It searches for the label, or examines the named file if
// there is no label. fault and err mean the same as for disks.
func (e examiner) diskPaths(label, file string) (paths []string, fault string, err error) {
	if label != "" {
		all, err := device.LabelledDisk(blockdev.SystemRoots(e.env.FS.Path), label, nil)
		for _, d := range all {
			paths = append(paths, d.Path())
		}
		return paths, "", err
	}
	d, unusable := device.ProbeDisk(e.env.FS.Path(file))
	if errors.Is(unusable, blockdev.ErrTimeout) {
		return nil, "", unusable
	}
	if unusable == nil {
		unusable = d.Header.Check(d.Sector)
	}
	if unusable != nil {
		fault = unusable.Error()
	} else {
		paths = d.Paths
	}
	return paths, fault, nil
}

// bootText returns the text of all files that say which devices come online at a boot: the udev rules that chzdev
// writes, the files of older tools, and the kernel's parameters. No machine has them all, so it ignores errors.
func (e examiner) bootText() string {
	const rules = "/etc/udev/rules.d"
	var all strings.Builder
	files := []string{"/etc/dasd.conf", "/etc/zfcp.conf", "/proc/cmdline"}
	list, _ := e.env.FS.ReadDir(rules)
	for _, r := range list {
		files = append(files, rules+"/"+r.Name())
	}
	for _, file := range files {
		text, _ := e.env.FS.ReadFile(file)
		all.Write(text)
		all.WriteByte('\n')
	}
	return all.String()
}

func (e examiner) quorumDisk(_ context.Context, f *Facts) (answer, error) {
	found, fault, err := e.disks(f)
	return func(f *Facts) { f.Disks, f.DiskFault = found, fault }, err
}

// diskLinks asks z/VM which guests have the quorum disk.
func (e examiner) diskLinks(ctx context.Context, f *Facts) (answer, error) {
	found, _, err := e.disks(f)
	if err != nil || len(found) == 0 {
		return nil, nil //nolint:nilerr // quorumDisk says what is wrong.
	}
	if found[0].Type != "dasd" || f.Guest == "" { // Only a DASD of a z/VM guest has links.
		return nil, nil
	}
	client, guests, err := zvmdriver.FirstClient(ctx, e.env, f.Conf)
	if client == nil { // Without an error, cluster.conf has no fence device for z/VM.
		return nil, err
	}
	without, err := unlinked(ctx, client, f.Guest, found[0].Bus, guests)
	return func(f *Facts) { f.Unlinked = without }, err
}

// unlinked returns those of the z/VM guests that are running without a link to a disk. The disk is the one that the
// guest self has under the bus ID, such as "0.0.0200". A guest that is off has no links, so it is not listed.
func unlinked(
	ctx context.Context, client *smapi.Client, self, bus string, guests map[string]string,
) ([]string, error) {
	deviceNumber := bus[strings.LastIndexByte(bus, '.')+1:]
	links, err := client.DiskLinks(ctx, self, deviceNumber)
	if err != nil {
		return nil, fmt.Errorf("ask z/VM who has the quorum disk: %w", err)
	}
	out := []string{}
	for _, guest := range smapi.WithoutLink(links, slices.Sorted(maps.Values(guests))) {
		switch power, err := client.ImageStatus(ctx, guest); {
		case err != nil:
			return nil, fmt.Errorf("ask z/VM whether %s is running: %w", guest, err)
		case power == smapi.PowerOn:
			out = append(out, guest)
		}
	}
	return out, nil
}

func (e examiner) watchdog(_ context.Context, f *Facts) (answer, error) {
	info, err := host.InspectWatchdog(e.env.FS, f.watchdogPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return func(f *Facts) { f.Watchdog = (*Watchdog)(&info) }, err
}

// selinux finds the mode of SELinux, the label of this program, and whether dlm_controld is confined without our
// policy module.
func (e examiner) selinux(ctx context.Context, f *Facts) (answer, error) {
	mode, err := e.env.FS.ReadFile("/sys/fs/selinux/enforce")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	state := "permissive"
	if strings.TrimSpace(string(mode)) == "1" {
		state = "enforcing"
	}
	label, err := e.selinuxLabel(ctx, f.Program)
	if err != nil {
		return nil, err
	}
	dlm, err := e.selinuxLabel(ctx, dlmControld)
	confined := strings.Contains(dlm, ":dlm_controld_exec_t:") && lacksModule(e.env.FS)
	return func(f *Facts) { f.SELinux, f.Label, f.ConfinedDLM = state, label, confined }, err
}

// selinuxLabel returns the label of a file, or "" if the file is not there.
func (e examiner) selinuxLabel(ctx context.Context, file string) (string, error) {
	var label bytes.Buffer
	_, err := e.env.Runner.Run(ctx, platform.Cmd{
		Path: "stat", Args: []string{"stat", "-L", "-c", "%C", e.env.FS.Path(file)},
		Stdout: &label, Limit: machineLimit,
	})
	return strings.TrimSpace(label.String()), err
}

// lacksModule reports whether the policy "targeted" is known not to have our module. semodule keeps a folder for
// each priority, and one that marks disabled modules. That store is in /var/lib or in /etc.
func lacksModule(files platform.FS) bool {
	var known, installed bool
	for _, store := range []string{"/var/lib/selinux", "/etc/selinux"} {
		modules := store + "/targeted/active/modules/"
		folders, _ := files.ReadDir(modules) // Only root may look, and only one of the stores exists.
		for _, folder := range folders {
			_, err := files.Stat(modules + folder.Name() + "/haobox")
			if err == nil && folder.Name() == "disabled" {
				return true
			}
			known = true
			installed = installed || err == nil
		}
	}
	return known && !installed
}
