// This file offers to open the ports of a service in firewalld. It only edits the service's attribute open_ports; each
// node then changes its own firewall. The ports are not configured: the cluster learns them from the running service,
// and each node reports whether its firewall lets them through. A "peer" is another node that tries to reach the
// service.

package service

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// firewallLimit bounds the wait for the nodes to report on their firewalls, and that for a peer to notice an opened
// port. Our choice: each takes a few seconds.
const firewallLimit = 30 * time.Second

// OpenPort takes ports to add to open_ports, such as "80,53/udp".
func (s *Spec) OpenPort(word string) error {
	ports, err := resource.ParsePorts(word)
	s.ports = append(s.ports, ports...)
	return err
}

// editPorts adds s.ports to the open_ports of a service. It does not rewrite a list that has them all already.
func (s *Spec) editPorts(d Definition) {
	for _, p := range s.ports {
		have := resource.Outline(d.doc.Root).At(d.elem).OpenPorts()
		if slices.Contains(have, p) {
			continue
		}
		var words []string
		for _, x := range append(have, p) {
			words = append(words, strings.TrimSuffix(x.String(), "/tcp"))
		}
		d.elem.SetAttr(resource.AttrOpenPorts, strings.Join(words, ","))
	}
}

// choosesPorts reports whether the person has said which ports to open.
func (s *Spec) choosesPorts() bool {
	isList := func(a xmldoc.Attr) bool { return a.Name == resource.AttrOpenPorts }
	return s.ports != nil || slices.ContainsFunc(s.attrs, isList)
}

// learnedPorts returns those on which a service, or one of its instances, was seen to listen.
func learnedPorts(st *api.Status, id string) (ports []uint16) {
	for _, s := range st.Services {
		if s.Name == id || s.InstanceOf == id {
			ports = append(ports, s.Health.Ports...)
		}
	}
	return ports
}

// hasFirewalld reports whether firewalld is running on some node.
func hasFirewalld(st *api.Status) bool {
	return slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.Firewall.Running })
}

// portReports are what the nodes with firewalld say about the ports of one service, by port and node.
type portReports map[uint16]map[string]api.FirewallPort

// reportsOn collects the reports on a service from the nodes whose rgmanager is running.
func reportsOn(st *api.Status, id string) portReports {
	all := portReports{}
	for _, n := range st.Nodes {
		for _, p := range n.Firewall.Ports {
			if p.Service != id || !n.RGManager {
				continue
			}
			if all[p.Port] == nil {
				all[p.Port] = map[string]api.FirewallPort{}
			}
			all[p.Port][n.Name] = p
		}
	}
	return all
}

// offered returns the closed ports that the user should be offered to open. It leaves out a port that the service had
// before, because that was decided on then, and one that is Declared in open_ports already. A port that somebody has
// limited to certain sources must not be opened for all.
func (r portReports) offered(before []uint16) (ports []string) {
	for _, port := range slices.Sorted(maps.Keys(r)) {
		closed, decided := false, slices.Contains(before, port)
		for _, p := range r[port] {
			closed = closed || p.Access == api.PortClosed
			decided = decided || p.Declared || p.Access == api.PortLimited
		}
		if closed && !decided {
			ports = append(ports, strconv.Itoa(int(port)))
		}
	}
	return ports
}

// shutsOut reports whether other nodes cannot reach a service, and its owner's firewalld is known to block all of its
// ports. Either alone may be on purpose.
func (r portReports) shutsOut(s *api.Service) bool {
	return s.Health.Peer == api.HealthFailing && r.allClosedOn(s.OwnerName)
}

func (r portReports) allClosedOn(node string) bool {
	for _, byNode := range r {
		if byNode[node].Access != api.PortClosed {
			return false
		}
	}
	return len(r) > 0
}

// warnings returns a line for each port that is closed on some nodes.
func (r portReports) warnings() (lines []string) {
	for _, port := range slices.Sorted(maps.Keys(r)) {
		nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(r[port])), func(node string) bool {
			return r[port][node].Access != api.PortClosed
		})
		if len(nodes) > 0 {
			p := r[port][nodes[0]]
			lines = append(lines, fmt.Sprintf("%s on %s; %s", p.Obstacle(), strings.Join(nodes, ", "), p.Remedy()))
		}
	}
	return lines
}

// awaitFirewalls waits until each node that may run a service has reported on its ports, and knows its open_ports as
// they are in d. silent has a line for each node that has not.
func (o Operator) awaitFirewalls(ctx context.Context, d Definition) (all portReports, silent []string, err error) {
	set := resource.Load(resource.Builtin().Clone(), d.doc.Root)
	top := set.ByID(d.ID())
	if top == nil || d.elem.Name == "vm" {
		return nil, nil, nil
	}
	for range platform.Poll(ctx, o.Clock, lookPause, min(firewallLimit, o.Wait)) {
		st, err := o.Status(ctx)
		if err != nil {
			return nil, nil, err
		}
		all, silent = reportsOn(st, d.ID()), nil
		waiting := false
		for _, n := range st.Nodes {
			// A report is outdated if it is missing, or was made with another open_ports.
			outdated := func(port uint16) bool {
				if port == 0 { // The health check asks no port of the service.
					return false
				}
				p, reported := all[port][n.Name]
				return !reported || p.Declared != top.OpensPort(port)
			}
			mustReport := n.RGManager && n.Firewall.Running && set.Allows(top, n.Name)
			if !mustReport {
				continue
			}
			if slices.ContainsFunc(learnedPorts(st, d.ID()), outdated) || outdated(top.HealthCheck().Port()) {
				// A node that has reported a fault will not report on the ports, so it is not waited for.
				waiting = waiting || n.Firewall.Fault == ""
				silent = append(silent, fmt.Sprintf(`the firewall on %s may block %s: %s; see "haobox doctor"`,
					n.Name, d.Name(), cmp.Or(n.Firewall.Fault, "the node has not checked it yet")))
			}
		}
		if !waiting {
			break
		}
	}
	return all, silent, ctx.Err()
}

func portOffer(question, id, ports string) *Offer {
	return &Offer{Question: question, Service: id, Settings: []Setting{{"open-port", ports}}}
}

// accepts reports whether the user has already agreed to open ports, with an option or with an answer that came with
// the request. Confirm does not wait for an answer: it fails if there is none.
func (o Operator) accepts(offer *Offer) bool {
	return o.OpenFirewall || o.Confirm(offer.Question) == nil
}

// carryOutWithPorts is carryOut for a change that may move the service to ports that firewalld blocks. The new ports
// are known only once the service runs with the change, so this happens:
//  1. The change is made, while a goroutine notes the blocked ports.
//  2. The other nodes cannot reach the service, so the cluster rolls the change back, and clients are served again.
//  3. If the user has agreed in advance, the change is repeated with those ports open. Otherwise the result offers
//     that.
//
// before are the ports that the service had. mayRepair is passed on to carryOut.
func (r *revision) carryOutWithPorts(
	ctx context.Context, mayRepair bool, before []uint16,
) (Result, api.Change, error) {
	nothingToOffer := r.NoFirewall || r.spec.choosesPorts() || r.Options.Force
	if nothingToOffer {
		return r.carryOut(ctx, mayRepair)
	}
	var ports string
	var watcher sync.WaitGroup
	watching, stop := context.WithCancel(ctx)
	watcher.Go(func() { ports = r.watchBlockedPorts(watching, before) })
	result, change, err := r.carryOut(ctx, mayRepair)
	stop()
	watcher.Wait()
	failed := err != nil && ctx.Err() == nil
	if !failed || ports == "" {
		return result, change, err
	}
	name := ShortName(r.service.Name)
	r.Progress(fmt.Sprintf("with this change, %s listens on port %s, which firewalld blocks", name, ports))
	offer := portOffer("Open it on all its nodes, and make the change again?", r.service.Name, ports)
	if !r.accepts(offer) {
		offer.Repeat = true
		result.Offer = offer
		return result, change, err
	}
	r.Progress(fmt.Sprintf("opening port %s, and changing %s again", ports, name))
	_ = r.spec.OpenPort(ports) // They are numbers.
	return r.carryOut(ctx, mayRepair)
}

// watchBlockedPorts polls the status until ctx ends. It returns the new ports, such as "80,443", that firewalld was
// last seen to block while no peer reached the service, or "". before are the ports that the service had.
func (r *revision) watchBlockedPorts(ctx context.Context, before []uint16) (ports string) {
	for r.Clock.Sleep(ctx, lookPause) == nil {
		st, s, err := r.ServiceStatus(ctx, r.service.Name)
		if err != nil {
			continue
		}
		if !hasFirewalld(st) {
			return ports
		}
		// The rollback begins as soon as the peers report a failure, so this loop may never see HealthFailing.
		unreached := s.Health.Peer == api.HealthPending || s.Health.Peer == api.HealthFailing
		all := reportsOn(st, s.Name)
		if unreached && all.allClosedOn(s.OwnerName) {
			ports = cmp.Or(strings.Join(all.offered(before), ","), ports)
		}
	}
	return ports
}

// offerPorts deals with the new ports of a running service that firewalld blocks, and warns of those that stay closed.
// before are the ports that the service had. If the user has agreed in advance, it opens the new ports. Otherwise it
// puts the offer into r, and fails if no client can get through. It offers nothing if the user has chosen the ports,
// or has said to leave the firewall alone.
func (o Operator) offerPorts(ctx context.Context, d Definition, spec *Spec, before []uint16, r *Result) error {
	all, silent, err := o.awaitFirewalls(ctx, d)
	ports := strings.Join(all.offered(before), ",")
	switch {
	case err != nil:
		o.warnOfPorts(all, silent)
		return err
	case spec.choosesPorts(): // The change itself has opened the ports that the user wants.
		return o.awaitOpened(ctx, d, all, silent, r)
	case ports == "" || o.NoFirewall:
		o.warnOfPorts(all, silent)
		return ctx.Err()
	}
	offer := portOffer(fmt.Sprintf("firewalld blocks port %s of %s. Open it on all its nodes?", ports, d.Name()),
		d.ID(), ports)
	if !o.accepts(offer) {
		o.warnOfPorts(all, silent)
		r.Offer = offer
		return o.checkLetIn(ctx, d, all)
	}
	if d, err = o.openPorts(ctx, d, ports); err != nil {
		return err
	}
	r.Changed = true
	if all, silent, err = o.awaitFirewalls(ctx, d); err != nil {
		o.warnOfPorts(all, silent)
		return err
	}
	return o.awaitOpened(ctx, d, all, silent, r)
}

// openPorts adds ports to the open_ports of a service, and returns its new definition.
func (o Operator) openPorts(ctx context.Context, d Definition, ports string) (Definition, error) {
	o.Progress(fmt.Sprintf("opening port %s in the firewall of each node that may run %s", ports, d.Name()))
	var more Spec
	_ = more.OpenPort(ports) // They are numbers.
	id := d.ID()
	_, err := o.Change(ctx, &more, ApplyChange, func(doc *xmldoc.Document) (err error) {
		d, err = Find(doc, id)
		if err != nil {
			return err
		}
		return more.edit(d)
	})
	if err != nil {
		return d, fmt.Errorf("%s is running, but its port was not opened: %w", ShortName(id), err)
	}
	return d, nil
}

// warnOfPorts prints a warning for each closed port and for each silent node of awaitFirewalls, and counts them.
func (o Operator) warnOfPorts(all portReports, silent []string) (count int) {
	warnings := append(all.warnings(), silent...)
	for _, line := range warnings {
		o.Progress("warning: " + line)
	}
	return len(warnings)
}

// awaitOpened follows the opening of ports. It warns of those that are still closed, waits briefly until a peer
// reaches the service, and updates r.Unhealthy. all and silent are the results of awaitFirewalls.
func (o Operator) awaitOpened(ctx context.Context, d Definition, all portReports, silent []string, r *Result) error {
	warnings := o.warnOfPorts(all, silent)
	// Each port that is still closed on some node has one warning, and so has each silent node. With as many warnings
	// as ports, no port is known to be open everywhere, so the wait for a peer is skipped.
	if warnings >= len(all) {
		return ctx.Err()
	}
	for range platform.Poll(ctx, o.Clock, lookPause, min(firewallLimit, o.Wait)) { // A peer has to try again.
		_, s, err := o.ServiceStatus(ctx, d.ID())
		if err != nil {
			return err
		}
		r.Unhealthy = s.Unhealthy()
		if s.Health.Peer != api.HealthFailing && s.Health.Peer != api.HealthPending {
			break
		}
	}
	return ctx.Err()
}

// checkLetIn fails if firewalld keeps all clients from a service.
func (o Operator) checkLetIn(ctx context.Context, d Definition, all portReports) error {
	_, s, err := o.ServiceStatus(ctx, d.ID())
	if err == nil && all.shutsOut(s) {
		return fmt.Errorf("%s is configured and started, but %s", d.Name(), s.Unhealthy())
	}
	return err
}

// OfferServerPort offers to open the port of the instances of a clone, without which no standby can follow the
// primary. role promotes that clone. r gets the offer, or says that the port was opened.
func (o Operator) OfferServerPort(ctx context.Context, doc *xmldoc.Document, role, clone string, r *Result) error {
	// First wait a little until the cluster has seen on which port the server listens.
	for range platform.Poll(ctx, o.Clock, lookPause, bindLimit) {
		st, err := o.Status(ctx)
		if err != nil {
			return err
		}
		if !hasFirewalld(st) {
			return nil
		}
		if learnedPorts(st, clone) != nil {
			break
		}
	}
	d, err := Find(doc, clone)
	if err != nil {
		return err
	}
	// The empty Spec and the nil list say that the user has chosen no ports, and that all ports of the clone are new.
	err = o.offerPorts(ctx, d, new(Spec), nil, r)
	if err != nil || o.NoFirewall {
		return err
	}
	st, s, err := o.ServiceStatus(ctx, role)
	if err != nil {
		return err
	}
	lacksStandbys := len(st.Instances(clone)) >= 2 && s.Replication != nil && len(s.Replication.Followers) == 0
	if !lacksStandbys {
		return nil
	}
	if reportsOn(st, clone).allClosedOn(s.OwnerName) {
		return fmt.Errorf("%s is running on %s, but firewalld blocks its standbys; open the port, "+
			"and repeat this command (--no-firewall skips this check)", ShortName(role), s.OwnerName)
	}
	return nil
}
