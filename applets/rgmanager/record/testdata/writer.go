// Package writer has the kinds of writes that TestWriters must find.
package writer

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
)

func write(r *record.Record) {
	refresh := &r.Refresh // This alone is allowed.
	refresh.Doubt = ""
	r.State = 0
	r.Epoch++
	r.Tried[0] = 1
	r.Lack.Retried = true
	*r = record.Record{}
	_ = &r.Owner
	slices.Sort(r.Tried)
}
