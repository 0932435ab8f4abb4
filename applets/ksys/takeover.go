// This file has the checks of ksysstatus that ask what would happen if the leader were lost now.

package ksys

import "strings"

// checkFiles reports what each node has found wrong with its own files, and a PowerHA that a boot does not start.
func (ck *checker) checkFiles() Check {
	var c Check
	if len(ck.views) == 0 {
		return finding(HealthUnknown, "no node answers")
	}
	for _, n := range ck.names {
		v := ck.views[n] // checkManagers reports a node that has not answered.
		for _, fault := range v.Faults {
			c.add(HealthWarn, "%s: %s", n, fault)
		}
		if v.FaultsWhy != "" {
			c.add(HealthUnknown, "%s could not be asked (%s)", n, v.FaultsWhy)
		}
	}
	for _, m := range ck.o.Members {
		if m.StaysStopped() {
			c.add(HealthWarn, "%s does not start PowerHA at boot; run: clmgr online node %[1]s WHEN=restart", m.Name)
		}
	}
	return c
}

// checkTakeover says whether the leader may be stopped. RSCT may elect any node that is running, so each of them must
// be ready.
func (ck *checker) checkTakeover() Check {
	if ck.owner == "" || ck.owner != ck.nodeOf(ck.leader) {
		return finding(HealthUnknown, "%s is not known to be online on the group leader", ResourceGroup)
	}
	var c Check
	var ready []string
	for _, n := range ck.names {
		if n == ck.owner || ck.missing(n) {
			continue
		}
		v := ck.views[n]
		notAsked := v.FaultsWhy != "" || v.ProbeWhy != "" && !v.Silent
		switch {
		case v.Manager == "", v.Daemon.State == DaemonUnknown, notAsked, v.Leader == "" && !v.DomainOffline:
			c.add(HealthUnknown, "it is unknown whether %s can take over", n)
		case v.Manager != "ST_STABLE", ck.unmanaged(n), v.Daemon.State != DaemonActive, v.Silent, len(v.Faults) > 0,
			v.DomainOffline:
			c.add(HealthWarn, "%s is not ready to take over; do not stop %s", n, ck.owner)
		default:
			ready = append(ready, n)
		}
	}
	switch {
	case c.Result != HealthOK:
		return c
	case len(ready) == 0:
		return finding(HealthWarn, "no other node answers; do not stop %s", ck.owner)
	}
	return finding(HealthOK, "%s can take over from %s", strings.Join(ready, " or "), ck.owner)
}
