// This file has the clients that send requests to the services during a roll, as their users would. The roll goes on
// only while they get answers, and it reports the outage that each has seen. A "row" is an entry of Roll.Services: a
// service, or a URL that the administrator has given.

package roll

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/admin/drill"
)

const (
	// idlePause is the time between two requests of a client while no service is expected to move. A command may
	// take an hour, and the services are in production. Our choice.
	idlePause = 250 * time.Millisecond
	// maxClients is how many services are watched. Our choice: 800 requests a second while services move.
	maxClients = 16
)

// clients has a client for each index of Roll.Services that has a URL.
type clients map[int]*drill.Client

// unserved returns the errors of the clients that have not been served without a fault for servedFor. It leaves out
// the services that are no longer wanted, or are expected to be down.
func (l *leader) unserved(s snapshot) map[int]error {
	all, rows := map[int]error{}, l.roll.Services
	for i, c := range l.clients {
		err := c.ServedSince(l.env.Clock.Now().Add(-servedFor))
		name := rows[i].Name
		if err == nil {
			continue
		}
		if name != "" && unwanted(s.st.Service(name)) {
			continue
		}
		if !s.excused(l.roll, cmp.Or(name, l.monitor.serviceAt(rows[i].URL))) {
			all[i] = err
		}
	}
	return all
}

// stopClients stops all clients, and adds their counts to the record of the roll.
func (l *leader) stopClients() { l.replaceClients(clients{}) }

// served returns one of the errors of unserved, or nil.
func (l *leader) served(s snapshot) error {
	for _, err := range l.unserved(s) {
		return err
	}
	return nil
}

// target returns what the client of a row asks, or nil. A service may have got another check since the roll began.
func (l *leader) target(row Service) *drill.Target {
	if row.Name == "" {
		t, _ := drill.ParseURL(row.URL) // Check has parsed this URL before the roll began.
		t.Status = cmp.Or(row.Status, t.Status)
		return t
	}
	g := l.seen.st.Service(row.Name)
	if g == nil {
		return nil
	}
	all := drill.Targets(l.monitor.set.ByID(row.Name), g.Health)
	if len(all) == 0 {
		return nil
	}
	// Keep the target that was chosen before the roll, or else take the first. Without a health check, the target also
	// keeps the statuses that it gave then.
	i := max(0, slices.IndexFunc(all, func(t *drill.Target) bool { return t.String() == row.URL }))
	if g.Health.Check == "" && all[i].String() == row.URL {
		all[i].Status = cmp.Or(row.Status, all[i].Status)
	}
	return all[i]
}

// restartClients replaces all clients by new ones that wait pause between two requests. The new ones start before the
// old ones stop, so that no outage goes unseen.
func (l *leader) restartClients(ctx context.Context, pause time.Duration) {
	fresh := clients{}
	for i, g := range l.roll.Services {
		if g.Client == nil {
			continue
		}
		if t := l.target(g); t != nil {
			fresh[i] = drill.StartClient(ctx, l.env.Clock, t, pause)
		}
	}
	l.replaceClients(fresh)
}

// replaceClients stops the present clients, and adds their counts to the record of the roll.
func (l *leader) replaceClients(fresh clients) {
	old := l.clients
	l.clients = fresh
	for i, c := range old {
		seen := c.Stop()
		sum := l.roll.Services[i].Client
		seen.Requests += sum.Requests
		seen.Lost += sum.Lost
		seen.OutageMS += sum.OutageMS
		l.roll.Services[i].Client = seen
	}
}

// clientFaults has an entry for each service with a client, by its full name. The entry is nil if the client has been
// served for servedFor, and otherwise says what went wrong.
func (l *leader) clientFaults() map[string]error {
	all := map[string]error{}
	for i, c := range l.clients {
		all[l.roll.Services[i].Name] = c.ServedSince(l.env.Clock.Now().Add(-servedFor))
	}
	return all
}
