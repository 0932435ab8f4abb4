package roll

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/api"
)

const (
	// idlePause is the time between two requests of a client while no service is expected to move. A command may
	// take an hour, and the services are in production. Our choice.
	idlePause = 250 * time.Millisecond
	// maxClients is how many services are watched. Our choice: 800 requests a second while services move.
	maxClients = 16
)

// clients has a client for each index of api.Roll.Services that has a URL.
type clients map[int]*drill.Client

// served checks that all services that are still wanted have answered without a fault since a time.
func (all clients) served(r *api.Roll, st *api.Status, since time.Time) error {
	for i, c := range all {
		if r.Services[i].Name != "" && unwanted(st.Service(r.Services[i].Name)) {
			continue
		}
		err := c.ServedSince(since)
		if err != nil {
			return err
		}
	}
	return nil
}

// watch replaces the clients by those with another pause between their requests, or by none if that is 0. What the
// old ones have seen is added to the record.
func (l *leader) watch(ctx context.Context, pause time.Duration) {
	old := l.clients
	l.clients = clients{}
	for i, g := range l.get().Services {
		u, err := drill.ParseURL(g.URL)
		if err == nil && g.Client != nil && pause > 0 {
			l.clients[i] = drill.StartClient(ctx, l.env.Clock, u, pause)
		}
	}
	for i, c := range old {
		seen := c.Stop()
		_ = l.update(ctx, func(r *api.Roll) { // It goes out with the next change.
			sum := r.Services[i].Client
			seen.Requests, seen.Lost = seen.Requests+sum.Requests, seen.Lost+sum.Lost
			seen.OutageMS += sum.OutageMS
			r.Services[i].Client = seen
		})
	}
}
