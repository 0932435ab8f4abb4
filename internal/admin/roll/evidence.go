package roll

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/phrase"
)

// arrival is what has been seen of a service on its present node.
type arrival struct {
	owner string
	// serving is since when the cluster has seen it serve, and clean since when its client has, too.
	serving, clean time.Time
	// missing says what evidence is still lacking. Once it is nil, it stays so until the service starts again.
	missing error
}

// evidence follows the services and copies that start during a roll, by their full names. It reads no clock.
type evidence map[string]arrival

// proofTime returns for how long a service has to serve without a fault. asked says that a client of the roll asks it.
func proofTime(check resource.HealthCheck, asked bool) time.Duration {
	switch {
	case check.URL != "" && asked: // Threshold attempts pass, and the client sees any fault between them.
		return check.Interval * time.Duration(max(1, check.Threshold-1))
	case check.URL != "" || check.Command != "": // The owner reports only a whole series of failed attempts.
		return check.Interval*time.Duration(check.Threshold) + check.Timeout
	}
	return DefaultSettle
}

// trust accepts the services as they are running now.
func (e evidence) trust(st *api.Status) {
	for _, g := range st.Services {
		e[g.Name] = arrival{owner: g.OwnerName}
	}
}

// see takes one look. clients has an entry for each service that a client asks, which is nil if that is being served.
func (e evidence) see(now time.Time, st *api.Status, set *resource.Set, clients map[string]error) {
	for _, g := range st.Services {
		a, known := e[g.Name]
		top := set.ByID(g.ConfiguredName())
		switch {
		case drill.Serves(&g) != nil || top == nil:
			delete(e, g.Name)
			continue
		case !known || a.owner != g.OwnerName:
			a = arrival{owner: g.OwnerName, serving: now, clean: now}
		case a.missing == nil:
			continue
		}
		fault, asked := clients[g.Name]
		if fault != nil {
			a.clean = now
		}
		need := min(proofTime(top.HealthCheck(), asked), DefaultSettle)
		a.missing = nil
		if now.Sub(a.clean) < need && now.Sub(a.serving) < DefaultSettle {
			a.missing = fmt.Errorf("%s must stay healthy on %s for %v",
				status.Short(g.Name), g.OwnerName, phrase.Duration(need))
		}
		e[g.Name] = a
	}
}

// missing returns nil if every service that serves has shown that it works on its node.
func (e evidence) missing(st *api.Status) error {
	for _, g := range st.Services {
		if err := e[g.Name].missing; err != nil {
			return err
		}
	}
	return nil
}
