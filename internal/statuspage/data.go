// This file judges the data of the instances of a replicated database, by what their agents report at each check.
// "role" is the service that promotes one instance to be the primary. A digest is the checksum of a setting, by which
// the instances are compared. Slots are PostgreSQL's logical replication slots.

package statuspage

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/shell"
)

// The kinds of problems that the data of an instance show. Its agent names further ones.
const (
	KindWaitDecision   finding.Kind = "wait-decision"
	KindDiskStalled    finding.Kind = "disk-stalled"
	KindStandbyUnfit   finding.Kind = "standby-unfit"
	KindStandbyStale   finding.Kind = "standby-stale"
	KindSettingsDiffer finding.Kind = "settings-differ"
	KindClientsDiffer  finding.Kind = "client-rules-differ"
)

// unfit returns why the promotion of an instance would fail now, or "".
func unfit(d api.InstanceData) string { return cmp.Or(d.Health.Stalled, d.Health.Unfit) }

// reports says whether the last check of an instance has found a problem of a kind.
func reports(d api.InstanceData, kind string) bool {
	return slices.ContainsFunc(d.Health.Problems, func(p resource.Problem) bool { return p.Kind == kind })
}

// promise says what a failover to the synchronous standby would lose, by the last checks of both servers.
func promise(data *api.Replication, primary string) *Failover {
	var risks []string
	for _, p := range slices.Concat(data.On(primary).Health.Problems, data.On(data.SyncStandby).Health.Problems) {
		if p.AtRisk != "" && !slices.Contains(risks, p.AtRisk) {
			risks = append(risks, p.AtRisk)
		}
	}
	f := &Failover{To: []string{data.SyncStandby}, Text: "a failover to " + data.SyncStandby}
	switch {
	case risks != nil:
		f.Text += " may lose " + strings.Join(risks, " and ")
	case reports(data.On(primary), resource.ProblemUnchecked):
		f.Text += " is possible, but it is unknown whether all commits wait for that node"
	default:
		f.Lossless, f.Text = true, f.Text+" would lose no commit"
	}
	return f
}

// missingSlots returns the logical slots of a primary that a standby lacks.
func missingSlots(standby, primary resource.Health) []string {
	return slices.DeleteFunc(slices.Clone(primary.Slots), func(name string) bool {
		return slices.Contains(standby.Slots, name)
	})
}

// judgeData adds the problems that the checks of a database's instance have seen, and returns the worst level. service
// is the instance as rgmanager reports it, and row is its row on the page. A minor problem gets Warning, which lies
// between good and bad.
func (j *serviceJudge) judgeData(service api.Service, row *Instance) (worst finding.Level) {
	isRole := func(s api.Service) bool { return promotes(&s, service.InstanceOf) }
	i := slices.IndexFunc(j.f.Status.Services, isRole)
	if i < 0 || service.State != api.ServiceStarted {
		return finding.Good
	}
	role := j.f.Status.Services[i] // promotes has checked that its Replication is not nil.
	add := func(level finding.Level, kind finding.Kind, text, remedy string) {
		j.add(finding.Finding{Level: level, Kind: kind, Object: row.Name, Text: row.Name + text, Remedy: remedy})
		worst = max(worst, level)
	}
	d := role.Replication.On(service.InstanceOn)
	// A stall that is among the problems is added by the loop below.
	stallListed := slices.ContainsFunc(d.Health.Problems, func(p resource.Problem) bool {
		return p.Text == d.Health.Stalled
	})
	switch {
	case d.Health.Stalled != "" && !stallListed:
		add(finding.Bad, KindDiskStalled, " is stalled: "+d.Health.Stalled, "check the storage on "+d.Node)
	case d.Health.Unfit != "":
		add(finding.Bad, KindStandbyUnfit, " could not be promoted: "+d.Health.Unfit, "fix that on "+d.Node)
	case d.Stale && row.Follower != nil:
		add(finding.Warning, KindStandbyStale, " is lagging in replay, so it does not get the read-only address", "")
	}
	for _, p := range d.Health.Problems {
		if p.Kind == resource.ProblemCommitsWait && role.Replication.AwaitsFencing != "" {
			continue // The commits wait for a fencing, which judgeFailover reports.
		}
		level := finding.Bad
		if p.Minor {
			level = finding.Warning
		}
		add(level, finding.Kind(p.Kind), ": "+p.Text, p.Remedy)
	}
	primary := role.Replication.On(role.OwnerName).Health
	if clientsDiffer(d.Health.Digests, primary.Digests) && !d.Remote { // Only a person promotes a remote instance.
		add(finding.Bad, KindClientsDiffer,
			" and the primary have different client rules in pg_hba.conf, so one of them may refuse clients",
			`make those rules the same; "haobox postgres hba" changes all instances`)
	}
	if names := missingSlots(d.Health, primary); len(names) > 0 {
		add(finding.Warning, resource.ProblemSlot, " has no current copy of these logical slots, so a failover to it "+
			"may lose them: "+strings.Join(names, ", "),
			"wait until their subscribers have caught up; if this persists, the server's log has the reason")
	}
	if names := drift(d.Health.Digests, primary.Digests); names != nil {
		add(finding.Warning, KindSettingsDiffer, " differs from the primary in "+strings.Join(names, ", "),
			`"haobox postgres set" and "haobox postgres hba" change all instances`)
	}
	return worst
}

func isForClients(d resource.Digest) bool { return d.Name == resource.ClientsDigest }

// clientsDiffer reports whether two instances are known to admit different clients.
func clientsDiffer(a, b []resource.Digest) bool {
	i, k := slices.IndexFunc(a, isForClients), slices.IndexFunc(b, isForClients)
	if i < 0 || k < 0 {
		return false
	}
	return a[i] != b[k]
}

// drift returns the sorted names of the settings in which two instances differ. It is nil if either has
// reported none.
func drift(a, b []resource.Digest) (names []string) {
	if len(a) == 0 || len(b) == 0 {
		return nil
	}
	for _, d := range slices.Concat(a, b) {
		inBoth := slices.Contains(a, d) && slices.Contains(b, d)
		if !inBoth && !isForClients(d) {
			names = append(names, d.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// decisionRemedy says what to do for a role that waits for a person, because the data of the instances disagree with
// the cluster's record of the last primary.
func decisionRemedy(role api.Service) string {
	data, name := *cmp.Or(role.Replication, &api.Replication{}), shortName(role.Name)
	repair := "if a node has the wrong data, mount its disk and restart its instance; "
	if i := slices.IndexFunc(data.Data, func(d api.InstanceData) bool { return d.Complete && !d.Remote }); i >= 0 {
		node := data.Data[i].Node
		return repair + `or run "haobox service promote ` + shell.Word(name) + " " + node + `", ` +
			"because " + node + " has all known data"
	}
	return repair + `if the newest data is gone for good, run "haobox service promote ` + shell.Word(name) +
		` NODE --accept-loss"`
}
