// This file completes the question before a change of a service. The cluster's forecast names what stops, and which
// resources go. This adds for how long, who else will notice, and which settings go.

package service

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
)

// consequences returns the sentences about an edit of a service that interrupts some services, given by their full
// names.
func consequences(st *api.Status, before, after Definition, interrupted []string) []string {
	return slices.Concat(losses(before, after), leftWaiting(st, after, interrupted), outageLength(st, interrupted))
}

// losses names the settings and the data that a service no longer has after an edit.
func losses(before, after Definition) (lines []string) {
	was, is := before.Info(), after.Info()
	hasCheck := func(x Info) bool { return x.HealthCheck["url"] != "" || x.HealthCheck["command"] != "" }
	if hasCheck(was) && !hasCheck(is) {
		lines = append(lines, "this removes the health check of "+was.Name)
	}
	for _, name := range was.DependsOn {
		if !slices.Contains(is.DependsOn, name) {
			lines = append(lines, fmt.Sprintf("this ends the dependency of %s on %s", was.Name, name))
		}
	}
	for _, use := range before.Uses("fs", "clusterfs") {
		e := before.Resolve(use)
		stays := slices.ContainsFunc(is.Resources, func(r Resource) bool {
			return r.Attributes["device"] == e.Get("device") && r.Attributes["mountpoint"] == e.Get("mountpoint")
		})
		if !stays {
			lines = append(lines, fmt.Sprintf("the present files of %s stay on %s, but are no longer mounted",
				e.Get("mountpoint"), e.Get("device")))
		}
	}
	return lines
}

// leftWaiting names the services that the cluster does not stop, although one that they depend on is interrupted.
func leftWaiting(st *api.Status, d Definition, interrupted []string) (lines []string) {
	set := resource.Outline(d.doc.Root)
	for _, top := range set.Tree {
		s := st.Summary(top.ID())
		if s == nil || !s.Up() || slices.Contains(interrupted, top.ID()) {
			continue
		}
		for _, id := range set.Relations(top).Depend {
			if slices.Contains(interrupted, id) {
				lines = append(lines, fmt.Sprintf("%s keeps running, but depends on %s, which is interrupted",
					ShortName(top.ID()), ShortName(id)))
			}
		}
	}
	return lines
}

// outageLength says how long some services have needed for their last stop and start. The sum is for the worst case,
// in which each waits for the one before.
func outageLength(st *api.Status, interrupted []string) (lines []string) {
	var total time.Duration
	var known, unknown []string
	for _, id := range interrupted {
		s := st.Summary(id)
		if s == nil || s.StopSeconds == 0 || s.StartSeconds == 0 {
			unknown = append(unknown, ShortName(id))
			continue
		}
		stop := time.Duration(s.StopSeconds) * time.Second
		start := time.Duration(max(s.StartSeconds, s.Health.StartSeconds)) * time.Second
		total += stop + start
		known = append(known, fmt.Sprintf("%s last took %s to stop and %s to start",
			ShortName(id), phrase.Duration(stop), phrase.Duration(start)))
	}
	switch {
	case unknown != nil:
		text := "how long that takes is not known, because no stop and start of " + phrase.Names(unknown) +
			" has been timed yet"
		return []string{strings.Join(append([]string{text}, known...), "; ")}
	case known != nil:
		return []string{"expect an outage of up to about " + phrase.Duration(total) + ": " + strings.Join(known, "; ")}
	}
	return nil
}
