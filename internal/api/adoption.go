// An adoption takes over the running services of another cluster manager without stopping them ("haobox config
// import"). The cluster is in maintenance mode until the administrator finishes or cancels the adoption.

package api

import (
	"context"
	"time"
)

// AdoptionEnd is the end of maintenance mode during an adoption, in Unix seconds: the year 2200. Ordinary maintenance
// never lasts that long, so this time tells the daemons that an adoption is open. It stays open until maintenance mode
// is turned off.
const AdoptionEnd int64 = 7258118400

// ShiftEnd converts the end of maintenance mode to a clock that is ahead by some seconds. AdoptionEnd and the zero
// time are the same on all clocks.
func ShiftEnd(until time.Time, seconds int64) time.Time {
	if until.IsZero() || until.Unix() == AdoptionEnd {
		return until
	}
	return until.Add(time.Duration(seconds) * time.Second)
}

// These files have the node attributes that an adoption begins with, as a JSON array of Attribute.
const (
	// AdoptedAttributesFile has those that last forever.
	AdoptedAttributesFile = "/var/lib/haobox/adoption/attributes.json"
	// AdoptedTransientFile has those of this node that end with its boot, as the file does.
	AdoptedTransientFile = "/run/haobox/adopted-attributes.json"
)

// adopting reports whether fenced says that an adoption is open. If it does not answer, rgmanager is asked.
func (c Client) adopting(ctx context.Context) bool {
	domain, err := GetFenceDomain.Call(ctx, c)
	if err == nil {
		return domain.MaintenanceUntil.Unix() == AdoptionEnd
	}
	s, err := GetStatus.Call(ctx, c)
	return err == nil && s.MaintenanceUntil.Unix() == AdoptionEnd
}
