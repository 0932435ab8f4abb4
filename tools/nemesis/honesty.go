// This file checks that "haobox status" does not hide an outage. While the lab's client gets no answer from a service,
// the round runs that command on every node. A "page" is its output. A page "conceals" the outage if the command exits
// with 0. That is allowed only for the time that the cluster needs to notice the fault, the "allowance".
//
// A round injects one or more faults, its "steps". A step has the trait spoils if it breaks the application of a
// service, and also the trait blocks if it does so by blocking the port.

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// statusInterval is the pause between two runs of haobox status on a node. It runs only during an outage.
	statusInterval = 2 * time.Second
	// slowScript is what the actions slow-start and slow-stop add to a move.
	slowScript = 5 * time.Second
)

// An allowance says for how long haobox status may exit 0 during one outage of a service.
type allowance struct {
	// good is the age of the outage up to which the page may say that all is well.
	good time.Duration
	// total limits the sum of all times with the exit status 0, which a service that moves or starts has too.
	total time.Duration
	// onlyTotal says that good does not apply. Another fault may delay the node that would find a blocked port.
	onlyTotal bool
}

// allowanceOf computes the allowance of a service from the times of its health check. ring is the time in which
// corosync misses a node, and margin the time in which a node learns what another one knows. Status may be good for
// the sum of:
//   - the margin;
//   - ring, if the round has any step that is not a fault of an application, because a node may then be lost;
//   - the time in which a check detects a fault, if the application of this service has one. Only another node can
//     detect a blocked port, with the built-in check.
//
// Beyond that, status may exit 0 during one slow move for each step of the former kind, and for the grace period of
// the service's check.
func (p plan) allowanceOf(service string, ring, margin time.Duration) allowance {
	// The service has the health check of the lab's cluster.conf, or else haobox's built-in one. The latter also holds
	// for a service that the round has added.
	own := configured
	if service == uncheckedService || !slices.Contains(p.shape.services(), service) {
		own = builtIn
	}
	var detection, membership, moves time.Duration
	blocked := false
	for _, s := range p.steps {
		if !s.is(spoils) {
			membership = ring
			moves += slowScript
		} else if s.service() == service {
			detection = own.detection()
			blocked = blocked || s.is(blocks)
		}
	}
	if blocked {
		detection = builtIn.detection()
	}
	a := allowance{good: margin + membership + detection}
	a.total = a.good + moves + own.grace
	a.onlyTotal = blocked && len(p.steps) > 1
	return a
}

// allowance returns that of a service in this round. It goes by corosync's token timeout at the start of the round,
// which each step "totem" makes longer.
func (r *round) allowance(service string) allowance {
	token := r.first.number("token")
	for _, s := range r.steps {
		if s.name == "totem" {
			token += longerToken
		}
	}
	margin := grace * r.lab.slack // slack is a factor that stretches the time limits of the lab.
	return r.allowanceOf(service, ringTime(token), margin)
}

// An outage is a time in which a service does not answer, with what one node has said meanwhile.
type outage struct {
	since time.Time
	// number is how often the service had come up before. If that changes, another outage has begun.
	number int
	// last is the time of the last page if that has concealed the outage, and else zero. wasGood says that this page
	// had the level good.
	last    time.Time
	wasGood bool
	// concealed is the sum of the times between two such pages.
	concealed time.Duration
}

// silence has the outage of each service that does not answer.
type silence map[string]*outage

// update begins and ends outages according to the client's log, which has a line whenever a service goes up or down.
func (q silence) update(now time.Time, services []string, log string) {
	owners := readClients(log)
	for _, s := range services {
		number := strings.Count(log, " up "+s+" ")
		if owners[s] != "" {
			delete(q, s)
		} else if q[s] == nil || q[s].number != number {
			q[s] = &outage{since: now, number: number}
		}
	}
}

// checkPage checks a node's next page. One page proves nothing: the service may have just come back, or the node may
// have just woken up.
func (q silence) checkPage(now time.Time, p page, allow func(service string) allowance) error {
	for _, s := range slices.Sorted(maps.Keys(q)) {
		o, a := q[s], allow(s)
		good := p.good() == nil // The error says why the page is not good.
		if !p.conceals(s) {
			o.last = time.Time{}
			continue
		}
		if !o.last.IsZero() {
			o.concealed += now.Sub(o.last)
			staysGood := good && o.wasGood
			tooLong := !a.onlyTotal && o.last.Sub(o.since) > a.good
			if staysGood && tooLong {
				return fmt.Errorf("haobox status is good, and %s has not answered for more than %s", s, a.good)
			}
			if o.concealed > a.total {
				return fmt.Errorf("haobox status has exited 0 for more than %s while %s did not answer", a.total, s)
			}
		}
		o.last, o.wasGood = now, good
	}
	return nil
}

// watchStatus compares a node's haobox status with what the client sees, until ctx ends or it has set r.lie.
func (r *round) watchStatus(ctx context.Context, node string) {
	services, q := r.shape.services(), silence{}
	if slices.ContainsFunc(r.steps, func(s step) bool { return s.name == "add-service" }) {
		services = names("s", r.shape.count+1) // The services are s1, s2 and so on, and the step adds the next.
	}
	// The client's log is read often, because that is cheap. A page is only asked for during an outage.
	for asked := time.Now(); r.sleep(2*pollInterval) && ctx.Err() == nil; {
		q.update(time.Now(), services, r.lab.read("client.log"))
		if len(q) == 0 {
			asked = time.Now()
		}
		if time.Since(asked) < statusInterval {
			continue
		}
		p, _ := r.page(node) // A node that does not answer conceals nothing.
		asked = time.Now()
		q.update(asked, services, r.lab.read("client.log"))
		if err := q.checkPage(asked, p, r.allowance); err != nil {
			r.lab.log(node+": haobox status --json", p.text, err)
			r.lie.Store(&final{fmt.Errorf("on %s, %w", node, err)}) // A final error ends the round's wait at once.
			return
		}
	}
}

// honest returns an error if watchStatus has caught haobox status concealing an outage for too long.
func (r *round) honest() error {
	if lie := r.lie.Load(); lie != nil {
		return *lie
	}
	return nil
}
