package healthcheck

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// This file finds the listening ports of all services that run here. A service without a configured check is judged by
// them. It fails if it no longer listens, or does not accept connections. If it has a well-known web port, the front
// page there (its "page") is requested too, and must keep answering once it has answered.
//
// After a change, a service may have given up its ports or its page on purpose. It then relearns them (Target.Relearn)
// instead of failing.
//
// A watch is the series of checks of one service, and its age is the time since the start or the change. A watch with
// Peer is for a service on another node, whose sockets cannot be scanned here.

// relearnLimit is how long after a change a service has to listen again before it is taken to have no ports. Our
// choice: the time for which a start must hold.
const relearnLimit = 20 * time.Second

// settleLimit is how long a port that opens after the grace period must stay to make a server of a service. Our
// choice.
const settleLimit = 5 * time.Minute

// scanRest is the pause after a scan, as a multiple of the time that the scan has taken. Our choice: when many
// services start at once, scans must leave the processor to them.
const scanRest = 9

// earlyScanPause is the time between two scans right after a start or a change.
const earlyScanPause = longestPause / 5

// webPorts has the ports at which a page is tried without being asked for, with their schemes. Other servers may log
// or punish a request that they do not understand.
var webPorts = map[uint16]string{
	80: "http", 3000: "http", 8000: "http", 8080: "http", 8081: "http", 9080: "http",
	443: "https", 8443: "https", 9443: "https",
}

// scanner looks at the sockets of all services, in one scan at a time.
type scanner struct {
	*Monitor
	// epoch is the time from which the intervals are counted.
	epoch time.Time
	// next is when the next scan is planned, or zero.
	next time.Time
	busy bool
	// rest is the least time before the next scan.
	rest time.Duration
}

// socketState is what a watch keeps between two scans.
type socketState struct {
	dueAt time.Time
	// seen has the ports of the last scan.
	seen []uint16
	// closedAtAge is how old the watch was at the last scan that has found no port.
	closedAtAge time.Duration
	// stuck says that the last scan has found connections that the server does not accept, at the port of the
	// configured check. A tcp: check needs that, because the kernel completes its connection even then.
	stuck bool
	// asking says that a page has yet to answer.
	asking bool
	// guesses counts the pages that were tried in vain.
	guesses int
}

// scanBy makes sure that a scan begins at a time or soon after, which lets services that start together share it.
func (s *scanner) scanBy(at time.Time) {
	plannedInTime := !s.next.IsZero() && !at.Before(s.next)
	if s.busy || plannedInTime {
		return
	}
	s.next = at
	s.world.After(max(at.Sub(s.now()), shortestPause, s.rest), func() {
		if s.next.Equal(at) { // Timers cannot be canceled, so one that has been replaced does nothing.
			s.scan()
		}
	})
}

// scan lists the sockets of all services that run here, hands them to the watches that are due, and plans the next
// scan.
func (s *scanner) scan() {
	a := s.begin()
	due := map[string]*watch{}
	trees := map[string][]*resource.Node{}
	for name, w := range s.watches {
		if w.Peer {
			continue
		}
		trees[name] = w.Trees
		if !a.at.Before(w.sockets.dueAt) {
			due[name] = w
		}
	}
	s.next, s.busy = time.Time{}, true
	s.world.Scan(trees, func(found map[string][]Listener, err error) {
		for _, name := range slices.Sorted(maps.Keys(due)) {
			due[name].takeScan(a, found[name], err)
			due[name].planScan(a.at)
		}
		s.busy, s.rest = false, min(scanRest*s.now().Sub(a.at), longestPause)
		s.scheduleNextScan()
	})
}

// scheduleNextScan plans a scan for the watch that is due first, if any service runs here.
func (s *scanner) scheduleNextScan() {
	var first *watch
	for _, w := range s.watches {
		if w.Peer {
			continue
		}
		if first == nil || w.sockets.dueAt.Before(first.sockets.dueAt) {
			first = w
		}
	}
	if first != nil {
		s.scanBy(first.sockets.dueAt)
	}
}

// planScan sets the time of the next scan. Scans are frequent while the service is expected to open its ports. Each
// time is a multiple of the interval since the scanner's epoch, so that services with the same interval share a scan.
func (w *watch) planScan(last time.Time) {
	age, every := last.Sub(w.beganAt), WatchInterval
	awaitsKnownPorts := !w.decided() && len(w.report.Ports) > 0 && w.Check.Sockets
	switch {
	case awaitsKnownPorts, len(w.sockets.seen) == 0 && age < relearnLimit:
		every = longestPause
		if age < 2*longestPause { // Most servers open their ports within a moment.
			every = earlyScanPause
		}
	case !w.Check.Configured():
		every = max(every, w.Check.Interval)
	}
	w.sockets.dueAt = last.Add(every - last.Sub(w.m.scanner.epoch)%every)
}

// takeScan judges a service by the listening sockets that a scan has found.
func (w *watch) takeScan(a attempt, all []Listener, err error) {
	if w.ended() {
		return
	}
	defer w.publish()
	all = w.forClients(all)
	w.notePorts(all, a.at.Sub(w.beganAt))
	w.sockets.stuck = slices.ContainsFunc(all, func(l Listener) bool {
		return l.Waiting && l.At.Port() == w.Check.Port()
	})
	r, age := &w.report, a.at.Sub(w.beganAt)
	firstStuck := slices.IndexFunc(all, func(l Listener) bool { return l.Waiting })
	notListeningAtAll := err == nil && len(all) == 0
	givenUpOnPurpose := w.Relearn && age >= relearnLimit
	judgedBySockets := !w.Check.Configured() && w.Check.Sockets && len(r.Ports) > 0
	switch {
	case notListeningAtAll && givenUpOnPurpose:
		r.Ports, r.Page, r.PageOK = nil, "", false
		if !w.Check.Configured() {
			*r = Report{}
		}
	case !judgedBySockets || w.sockets.asking: // The configured check or the pending request decides, if anything.
		return
	case err != nil:
		w.count(a, Result{Outcome: Unknown, Text: "cannot list its sockets: " + err.Error()})
	case len(all) == 0:
		w.count(a, notListening(r.Ports[0]))
	case firstStuck >= 0:
		w.count(a, notAccepting(all[firstStuck].At.Port()))
	default:
		w.askPage(a, all)
	}
}

func notAccepting(port uint16) Result {
	return Result{Outcome: Silent, Text: fmt.Sprintf("connections to port %d are not accepted", port)}
}

func notListening(port uint16) Result {
	return Result{Outcome: Silent, Text: fmt.Sprintf("it is not listening on port %d", port)}
}

// forClients returns the sockets that take connections to an address of the service, sorted by port. For a service
// without addresses, those are all.
func (w *watch) forClients(all []Listener) []Listener {
	if len(all) == 0 {
		return nil
	}
	own := w.Trees[0].Addresses() // The first tree is the service itself; the others are clones that it promotes.
	all = slices.DeleteFunc(slices.Clone(all), func(l Listener) bool {
		at := l.At.Addr().Unmap()
		return len(own) > 0 && !slices.ContainsFunc(own, func(a netip.Addr) bool {
			if at == a {
				return true
			}
			coversFamily := at.Is6() || a.Is4() // The wildcard of IPv6 takes IPv4 too.
			return at.IsUnspecified() && coversFamily
		})
	})
	slices.SortStableFunc(all, func(a, b Listener) int { return int(a.At.Port()) - int(b.At.Port()) })
	return all
}

// notePorts updates Report.Ports. A further port counts when two scans have seen it, so that those of single transfers
// are left out. The last known ports stay while there are none. A service that has had no port for its grace period
// may be a job that listens now and then, so it becomes a server only when it has listened for settleLimit.
func (w *watch) notePorts(all []Listener, age time.Duration) {
	if len(all) == 0 {
		w.sockets.closedAtAge = age
	}
	closed := w.sockets.closedAtAge
	mayBeJob := len(w.report.Ports) == 0 && closed >= max(relearnLimit, w.Check.Grace) && !w.Check.Configured()
	if mayBeJob && age-closed < settleLimit {
		return
	}
	var seen, steady []uint16
	for _, l := range all {
		port := l.At.Port()
		seen = append(seen, port)
		if len(w.sockets.seen) == 0 || slices.Contains(w.sockets.seen, port) {
			steady = append(steady, port)
		}
	}
	w.sockets.seen = seen
	steady = slices.Compact(steady)
	if len(steady) > 0 {
		w.report.Ports = steady[:min(len(steady), MaxPorts)]
	}
}

func pageAt(port uint16) string { return fmt.Sprintf("%s://:%d/", webPorts[port], port) }

// askPage judges a service whose sockets take connections, by its front page. If no page is known yet, the service
// passes, and its web ports are tried in turn for about the grace period.
//
// A page counts only once it has answered with a status below 500, so a server whose front page has always been an
// error is not called broken. A 4xx status fails only if the page had no error before the last start, and has not
// answered without one since. Later it passes, because an administrator may have locked the page.
func (w *watch) askPage(a attempt, all []Listener) {
	r := &w.report
	web := slices.DeleteFunc(all, func(l Listener) bool { return webPorts[l.At.Port()] == "" })
	i := slices.IndexFunc(web, func(l Listener) bool { return pageAt(l.At.Port()) == r.Page })
	if i < 0 && w.Relearn {
		r.Page, r.PageOK, w.PageOK = "", false, false
	}
	w.Relearn = false // The service listens again, so whatever it loses from now on is a fault.
	switch {
	case i >= 0:
		w.requestPage(a, web[i])
	case r.Page != "": // The port of the known page is closed.
		w.count(a, notListening(resource.HealthCheck{URL: r.Page}.Port()))
	default:
		w.count(a, Result{Outcome: Passed})
		w.guessPage(a, web)
	}
}

// guessPage tries the next of the web ports, unless the guesses have gone on for the grace period.
func (w *watch) guessPage(a attempt, web []Listener) {
	if len(web) == 0 || time.Duration(w.sockets.guesses)*WatchInterval > w.Check.Grace {
		return
	}
	next := web[w.sockets.guesses%len(web)]
	w.sockets.guesses++
	w.requestPage(a, next)
}

// requestPage requests the front page at a socket. The answer counts as an attempt only if a page is known by then.
func (w *watch) requestPage(a attempt, l Listener) {
	r := &w.report
	page := PageCheck(w.Check, pageAt(l.At.Port()))
	page.Status = GoodStatuses
	if at := l.At.Addr().Unmap(); !at.IsUnspecified() {
		page.Address = at
	}
	w.sockets.asking = true
	w.m.world.Check(page, func(res Result) {
		w.sockets.asking = false
		good := res.Outcome == Passed
		refused := res.Status/100 == 4 // The server works, but rejects the request with a 4xx status.
		// r.PageOK describes the last accepted answer. w.PageOK says that the page had no error before this start or
		// change, and is cleared by the first accepted answer.
		switch {
		case refused && w.PageOK:
			res.Text += ", but it had no error before"
		case good, refused:
			r.Page, r.PageOK = page.URL, good
			w.PageOK = false
			res = Result{Outcome: Passed}
		}
		if r.Page != "" {
			res.Text = r.Page + ": " + res.Text
			w.count(a, res)
		}
		w.publish()
	})
}

// GoodStatuses are the HTTP statuses that are no error.
const GoodStatuses = "100-399"

// PageCheck returns the check that stands for api.ServiceHealth.Page. Any answer below 500 passes, and any certificate
// will do. h is the check of that service, which is not configured.
func PageCheck(h resource.HealthCheck, page string) resource.HealthCheck {
	h.URL, h.Status, h.CA = page, "100-499", "none"
	return h
}
