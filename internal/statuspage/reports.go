package statuspage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
)

// The kinds of problems that come from the nodes' reports.
const (
	KindConfigNotInForce api.ProblemKind = "config-not-in-force"
	KindConfigActivating api.ProblemKind = "config-activating"
	KindConfigsDiffer    api.ProblemKind = "configs-differ"
	KindCorosyncDiffers  api.ProblemKind = "corosync-differs"
	KindDiskUnreachable  api.ProblemKind = "disk-unreachable"
	KindDiskErased       api.ProblemKind = "disk-erased"
	KindQdiskdNotInForce api.ProblemKind = "qdiskd-not-in-force"
	KindAlertMissing     api.ProblemKind = "alert-not-installed"
	KindAlertUndelivered api.ProblemKind = "alert-not-delivered"
	KindSecretMissing    api.ProblemKind = "secret-missing"
	KindSecretDamaged    api.ProblemKind = "secret-damaged"
	KindSecretConflict   api.ProblemKind = "secret-conflict"
	KindFileChanged      api.ProblemKind = "file-changed"
	KindFileRestored     api.ProblemKind = "file-restored"
	KindProgramReplaced  api.ProblemKind = "program-replaced"
	KindLinkDown         api.ProblemKind = "link-down"
	KindLinkLossy        api.ProblemKind = "link-loses-frames"
	KindLinkMTU          api.ProblemKind = "link-mtu"
	KindEventsOff        api.ProblemKind = "events-off"
	KindNoSecretKey      api.ProblemKind = "no-secret-key"
	KindKeyExposed       api.ProblemKind = "key-exposed"
	KindSSIMemberAway    api.ProblemKind = "ssi-member-away"
	KindOutsider         api.ProblemKind = "outsider"
	KindNoReport         api.ProblemKind = "no-report"
)

// judgeReports adds what the nodes say about themselves, and names those that say nothing. Each node's fenced sends a
// report with the version of its configuration, and the problems that it has found.
func (p *Page) judgeReports(f Facts) {
	if f.Reports == nil || f.Status == nil {
		return
	}
	for _, x := range slices.Concat(CompareConfigs(f.Reports), Reported(f.Reports)) {
		if !p.knowsAlready(f, x) {
			p.add(x)
		}
	}
	for _, n := range f.Status.Nodes {
		reported := slices.ContainsFunc(f.Reports, func(r api.NodeReport) bool { return r.ID == n.ID })
		explained := slices.ContainsFunc(p.Problems, func(x api.Problem) bool {
			return x.Kind == KindFencedDown && x.Object == n.Name
		})
		owesReport := n.Online && !n.QDisk && !reported // The status lists the quorum disk as a node too.
		if owesReport && !explained {
			p.add(api.Problem{Level: api.LevelBusy, Kind: KindNoReport, Object: n.Name,
				Text: n.Name + " has not reported its state: its fenced is starting, is not running, " +
					"or is from an older release",
				Remedy: fmt.Sprintf(`if this persists, update %s and run "systemctl restart haobox-fenced" there`,
					n.Name)})
		}
	}
}

// knowsAlready reports whether the page has a better source for a problem than the report of a node.
func (p *Page) knowsAlready(f Facts, x api.Problem) bool {
	switch x.Kind {
	case KindRival:
		// A rival would start a resource outside the cluster. The nodes have just been asked for those, or a readiness
		// problem has the same text.
		return f.RivalsFresh || p.namesAlready(x.Text)
	case KindDaemonHangs:
		// f.RGManager is the error of the page's own question to the local rgmanager.
		return x.Object == f.localName() && f.RGManager != nil
	}
	return false
}

// activating reports whether this node is in the middle of a change of the configuration.
func (f Facts) activating() bool {
	own := func(x api.Problem) bool { return x.Kind == KindConfigActivating && x.Object == f.localName() }
	return slices.ContainsFunc(f.Reports, func(r api.NodeReport) bool { return slices.ContainsFunc(r.Problems, own) })
}

// Reported returns the problems that the nodes have found. One that several nodes share comes once.
func Reported(all []api.NodeReport) (out []api.Problem) {
	for _, r := range all {
		for _, x := range r.Problems {
			i := slices.IndexFunc(out, func(o api.Problem) bool { return o.Kind == x.Kind && o.Object == x.Object })
			switch {
			case i < 0:
				out = append(out, x)
			case isWorseOrOlder(x, out[i]):
				out[i] = x
			}
		}
	}
	return append(out, linkProblems(all)...)
}

// isWorseOrOlder compares two problems by their levels, and then by their beginnings.
func isWorseOrOlder(a, b api.Problem) bool {
	if a.Level != b.Level {
		return a.Level > b.Level
	}
	return a.Since.Before(b.Since)
}

// CompareConfigs returns a problem if some nodes have another configuration than the first one. The difference is
// as old as the latest change on any node. It counts as lasting, and so as a fault, only when every node has had its
// configuration for longer than an orderly change takes.
func CompareConfigs(all []api.NodeReport) []api.Problem {
	if len(all) == 0 {
		return nil
	}
	first, newest, age := all[0], 0, api.Age{Lasting: true}
	var versions []string
	var differing []string // These nodes have another checksum than the first one.
	for _, r := range all {
		newest = max(newest, r.Version)
		age.Lasting = age.Lasting && r.Config.Lasting
		if r.Config.Since.After(age.Since) {
			age.Since = r.Config.Since
		}
		versions = append(versions, fmt.Sprintf("%s has version %d", r.Node, r.Version))
		bothKnown := r.Sum != "" && first.Sum != ""
		if bothKnown && r.Sum != first.Sum {
			differing = append(differing, r.Node)
		}
	}
	x := api.Problem{Level: age.Level(), Kind: KindConfigsDiffer, Since: age.Since,
		Remedy: fmt.Sprintf("set config_version to %d in the right one, then run \"cman_tool version -r\" there",
			newest+1)}
	switch {
	case slices.ContainsFunc(all, func(r api.NodeReport) bool { return r.Version != newest }):
		x.Text = "not all nodes have the same cluster.conf: " + strings.Join(versions, ", ")
	case len(differing) > 0:
		x.Text = fmt.Sprintf("cluster.conf on %s differs from that on %s, although all have version %d",
			strings.Join(differing, ", "), first.Node, newest)
	default:
		return nil
	}
	return []api.Problem{x}
}
