// This file lets the nodes, and only them, log in to each other's servers. It keeps a block of lines for them in
// pg_hba.conf. A "source" is an address from which a node may connect. meta("hosts") is the list of the nodes' names
// or addresses that rgmanager passes to each action.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/sizelimit"
)

// admitInterval is the time between two checks of the names of the nodes and of the administrator's rules. Our choice.
const admitInterval = 10 * time.Second

// sslModes are libpq's values of sslmode that use TLS if the server has it.
var sslModes = []string{"prefer", "require", "verify-ca", "verify-full"}

// requiresTLS reports whether an sslmode refuses a connection without TLS.
func requiresTLS(mode string) bool { return mode != "prefer" && slices.Contains(sslModes, mode) }

// These say whether admitNodes asks the name service about all nodes, or only about those that pg_hba.conf lacks.
const (
	resolveAll = true
	resolveNew = false
)

// hbaLock is held while a pg_hba.conf is read and written back.
var hbaLock sync.Mutex

// admission runs admitNodes in the background.
type admission struct {
	// task starts the goroutine, and allows only one at a time.
	task task[error]
	// run is the last one that was begun, or nil. It began at the time began, with these hosts.
	run   *attempt[error]
	hosts string
	began time.Time
	// fault is the result of the last run that has ended.
	fault error
}

// nodeAccess keeps the cluster's lines at the top of pg_hba.conf, which let the other nodes log in as Login. It leaves
// all other lines as they are.
type nodeAccess struct {
	*action
	*accessState
	dir   dataDir
	procs processes
	watch *livenessState
}

func newNodeAccess(sql session) nodeAccess {
	a := sql.action
	return nodeAccess{
		action: a, accessState: &sql.cache.accessState, dir: dataDir{a}, procs: processes{a}, watch: sql.watch,
	}
}

// accessState is what nodeAccess remembers between actions.
type accessState struct {
	// admission is the last update of pg_hba.conf, or nil.
	admission *admission
}

// admitInBackground brings pg_hba.conf of a running server up to date. No action waits for the name service or the
// disk.
func (na nodeAccess) admitInBackground(ctx context.Context) {
	if na.admission == nil {
		na.admission = &admission{}
	}
	a, now := na.admission, na.call.Env.Clock.Now()
	if a.run != nil {
		// wait is called only after the end, so it does not block. It passes on a panic of the background work.
		if !a.run.ended() || !a.run.wait(ctx) {
			return
		}
		a.fault = a.run.state
		if a.hosts == na.meta("hosts") && now.Sub(a.began) < admitInterval {
			return
		}
	}
	a.hosts, a.began = na.meta("hosts"), now
	a.run = a.task.start(func(err *error) { *err = na.admitNodes(context.WithoutCancel(ctx), resolveAll) })
}

// inspectAdmission is called by each status check, for a primary and a standby alike. It starts an update of
// pg_hba.conf if one is due, and reports the failure of the last one.
func (na nodeAccess) inspectAdmission(ctx context.Context, _ bool, found *resource.Health) {
	na.admitInBackground(ctx)
	if fault := na.admission.fault; fault != nil {
		found.Problems = append(found.Problems, resource.Problem{Kind: "nodes-not-admitted", Minor: true,
			Text: fault.Error(), Remedy: "fix that, or a standby may be refused; see postgres.sh(8)"})
	}
}

// admitNodes puts our lines at the top of pg_hba.conf, and has a running server read them. refresh is resolveAll or
// resolveNew. If a name does not resolve, the other nodes still get their lines before that error is returned.
func (na nodeAccess) admitNodes(ctx context.Context, refresh bool) error {
	hosts := strings.Fields(na.meta("hosts"))
	if len(hosts) == 0 {
		return nil
	}
	file := na.dir.hbaFile()
	var text []byte
	read := func() (err error) { text, err = agents.ReadLimited(na.call, file, sizelimit.ServerConfig); return err }
	if err := na.asOwner(read); err != nil {
		return fmt.Errorf("cannot give the nodes replication access: %w", err)
	}
	_, known := splitHBA(string(text))
	sources, unresolved := na.findSources(ctx, hosts, known, refresh)
	na.watch.admitted.Store(&sources) // The check of the replication needs the addresses of the nodes too.
	ownTLS := na.hasOwnTLS()
	tls := ownTLS || isOn(na.dir.configured("ssl")) || requiresTLS(na.call.Param("sslmode"))
	changed := false
	// The name service may have taken long, so the file is read again under the lock.
	hbaLock.Lock()
	defer hbaLock.Unlock()
	err := na.asOwner(func() error {
		if err := read(); err != nil {
			return err
		}
		others, _ := splitHBA(string(text))
		wanted := nodeBlock(sources, others, tls, ownTLS) + others
		changed = wanted != string(text)
		if !changed {
			return nil
		}
		return na.call.Env.FS.WriteFile(file, []byte(wanted), 0o640)
	})
	if err != nil {
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			err = errno // The whole error has the name of a temporary file, which is new each time.
		}
		return fmt.Errorf("cannot write the nodes' entries to %s: %s", file, err.Error())
	}
	if changed {
		na.call.Noticef("Wrote the nodes' entries to %s", file)
	}
	pid := na.procs.postmaster() // It is 0 if the server is not running.
	if changed && pid != 0 {
		_ = na.m.Kill(pid, agents.SIGHUP) // A server that has just ended reads them at its start.
	}
	return unresolved
}

// findSources returns the addresses from which the nodes may connect. A name that does not resolve keeps those that
// are known. pg_hba.conf gets no names, because the server would then look up the address of every client.
// The error names a host that has no address at all. The list is valid even then.
func (na nodeAccess) findSources(ctx context.Context, hosts []string, known []source, refresh bool) ([]source, error) {
	var all []source
	var unknown error
	add := func(a netip.Addr, of string) {
		a = a.Unmap().WithZone("")
		if !slices.ContainsFunc(all, func(s source) bool { return s.address == a }) {
			all = append(all, source{a, of})
		}
	}
	for _, name := range hosts {
		var found, before []netip.Addr
		for _, s := range known {
			if s.of == name {
				before = append(before, s.address)
			}
		}
		if refresh || before == nil {
			found, _ = host.Addresses(ctx, na.call.Env.Runner, name) // No answer and no address are the same here.
			slices.SortFunc(found, netip.Addr.Compare)
		}
		if len(found) == 0 {
			found = before
		}
		if len(found) == 0 {
			unknown = fmt.Errorf("cannot give %s replication access: that name does not resolve", name)
		}
		for _, a := range found {
			add(a, name)
		}
	}
	// Linux connects to any address of 127.0.0.0/8 from the first one.
	if slices.ContainsFunc(all, func(s source) bool { return s.address.Unmap().Is4() && s.address.IsLoopback() }) {
		add(netip.AddrFrom4([4]byte{127, 0, 0, 1}), "(loopback)")
	}
	for _, a := range na.serviceSources(all) {
		add(a, ofService)
	}
	return all, unknown
}

// serviceSources returns the virtual addresses of services that Linux may choose as the source of a connection to a
// node. With IPv6, any of them may be chosen. With IPv4, that happens if the virtual address has a network that
// contains the node and is smaller than the network of the sender's own address. It returns none if cluster.conf
// cannot be read.
func (na nodeAccess) serviceSources(nodes []source) (all []netip.Addr) {
	text, err := na.call.Env.FS.ReadFile(config.Path)
	if err != nil {
		return nil
	}
	doc, err := xmldoc.Parse(config.Path, text)
	if err != nil {
		return nil
	}
	doc.Root.Walk(func(e *xmldoc.Element) {
		digits, _, _ := strings.Cut(e.Get("address"), "/")
		a, err := netip.ParseAddr(digits)
		if e.Name != "ip" || err != nil {
			return
		}
		// An address without a prefix length gets that of the node's network, so Linux does not prefer it. It fails to
		// parse here, and the zero Prefix contains nothing.
		network, _ := netip.ParsePrefix(e.Get("address"))
		mayReach := func(s source) bool {
			overIPv6 := a.Is6() && s.address.Is6() && !s.address.IsLoopback()
			return overIPv6 || network.Contains(s.address)
		}
		if slices.ContainsFunc(nodes, mayReach) {
			all = append(all, a)
		}
	})
	return all
}
