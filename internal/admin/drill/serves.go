package drill

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
)

// Serves returns nil if a service is started, and its health is neither pending nor failing. Otherwise it says why.
func Serves(g *api.Service) error {
	state, why := g.Health.Verdict()
	switch {
	case state == api.HealthFailing:
		return fmt.Errorf("%s is not serving on %s (%s)", status.Short(g.Name), g.OwnerName, why)
	case g.State != api.ServiceStarted:
		return errors.New(Describe(g))
	case state == api.HealthPending:
		return fmt.Errorf("%s is not serving on %s yet (%s)", status.Short(g.Name), g.OwnerName,
			cmp.Or(why, "its health is being checked"))
	}
	return nil
}

// AllServe checks the health of all services and copies that are started or starting.
func AllServe(st *api.Status) error {
	for _, g := range st.Services {
		if g.State.Running() && Serves(&g) != nil {
			return Serves(&g)
		}
	}
	return nil
}

// Describe says what a service is doing, and why.
func Describe(g *api.Service) string {
	text := status.Short(g.Name) + " is " + g.State.String()
	if g.Owner != 0 {
		text += " on " + g.OwnerName
	}
	why := cmp.Or(g.Wait.Text, g.Reason)
	if why != "" {
		text += " (" + why + ")"
	}
	return text
}
