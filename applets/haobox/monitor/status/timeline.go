// This file makes the timeline that luci shows. A mark is one event on it. The marks have three sources:
//   1. Observe compares each status of this node with the one before it. It runs in ricci, the server of the node API,
//     so it misses what happens while ricci is stopped, and notices everything a little late.
//   2. The history of fenced has fencings, joins, losses of nodes and of quorum, and changes of the configuration.
//   3. The decisions of rgmanager say why a service was started or stopped, but not when that was finished.
//
// Timeline merges the three. It drops duplicates, and moves times slightly so that no effect comes before its cause.

package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// MaxMarks is the length of a timeline.
const MaxMarks = 500

// maxServiceMarks is how many of them may be about services.
const maxServiceMarks = MaxMarks * 4 / 5

// lag is how much later than a daemon ricci may notice something. Ours: a busy
// node, and clocks that differ.
const lag = 2 * time.Second

// MarkKind is one of the constants below, or the new state of a service: "started".
type MarkKind string

// These are the kinds of marks.
const (
	Lost           MarkKind = "lost"
	Left           MarkKind = "left"
	Joined         MarkKind = "joined"
	Quorum         MarkKind = "quorum"
	QuorumLost     MarkKind = "quorum-lost"
	MaintenanceOn  MarkKind = "disarmed"
	MaintenanceOff MarkKind = "armed"
	Configured     MarkKind = "configured"
	Fencing        MarkKind = "fencing"
	Fenced         MarkKind = "fenced"
	FenceFailed    MarkKind = "fence-failed"
	// Unhealthy begins a time in which a service runs and does not serve, and Healthy ends it.
	Unhealthy MarkKind = "unhealthy"
	Healthy   MarkKind = "healthy"
	// Waiting is a decision that left a service in its state.
	Waiting MarkKind = "waiting"
	// Requested is a request of a person, such as to disable a service.
	Requested MarkKind = "requested"
)

// Mark is how the timeline shows an event to people. Node and Service are "" if it concerns none.
type Mark struct {
	Time    time.Time     `json:"time"`
	Node    string        `json:"node,omitempty"`
	Service string        `json:"service,omitempty"`
	Kind    MarkKind      `json:"kind"`
	Level   finding.Level `json:"level"`
	Text    string        `json:"text"`
	Why     string        `json:"why"`
	// Version is that of the configuration, if the mark is a change of it.
	Version int `json:"version,omitempty"`
}

// Newest returns the last MaxMarks marks. A fifth of them is reserved for nodes: the moves of many services must not
// push out the crash that caused them.
func Newest(marks []Mark) (newest []Mark) {
	services := 0
	for _, mark := range slices.Backward(marks) {
		if mark.Service != "" {
			services++
		}
		withinQuota := mark.Service == "" || services <= maxServiceMarks
		if withinQuota && len(newest) < MaxMarks {
			newest = append(newest, mark)
		}
	}
	slices.Reverse(newest)
	return newest
}

// IsFull reports whether Newest may have left out marks.
func IsFull(marks []Mark) bool {
	services := 0
	for _, mark := range marks {
		if mark.Service != "" {
			services++
		}
	}
	return len(marks) >= MaxMarks || services >= maxServiceMarks
}

// endOfSecond returns the last millisecond of the second that begins at t. Times from before this node joined come in
// whole seconds. Taken as they are, they could show a start before the fencing that allowed it.
func endOfSecond(t time.Time) time.Time { return t.Add(time.Second - time.Millisecond) }

// Observe appends the marks for what changed between two statuses of one node: membership, quorum, and starts and
// stops that have finished. Most of this is in no daemon's history, and it also happens while the daemons are down.
// The argument was has the earlier status, and is nil at the first call.
func Observe(marks []Mark, at time.Time, was, is *Status, conf *config.Config) []Mark {
	if was == nil {
		was = &Status{}
	} else if is.Member {
		marks = append(marks, membershipMarks(at, was, is, conf)...)
	}
	before := make(map[string]statuspage.ServiceRow, len(was.Services))
	for _, s := range was.Services {
		before[s.Name] = s
	}
	for _, s := range is.Services {
		old := before[s.Name]
		if s.Health.State != old.Health.State {
			marks = withHealth(marks, at, s)
		}
		settled := s.State == api.ServiceStarted.String() || s.State == api.ServiceDisabled.String()
		if !settled || s.Since.IsZero() {
			continue
		}
		unchanged := s.State == old.State && s.Node == old.Node && s.Since.Equal(old.Since)
		if unchanged {
			continue
		}
		mark := serviceMark(api.Decision{Time: at, Service: s.Name, Node: s.Node, To: s.State})
		if s.Health.State == api.HealthFailing {
			mark.Level = finding.Bad
		}
		firstSeen := old.Name == "" // It may have started long before this observation.
		if firstSeen && endOfSecond(s.Since).Before(at) {
			mark.Time = endOfSecond(s.Since)
		}
		marks = append(marks, mark)
	}
	return Newest(marks)
}

// withHealth appends the mark for the beginning or the end of an outage, which may span several starts.
func withHealth(marks []Mark, at time.Time, s statuspage.ServiceRow) []Mark {
	var last Mark
	for _, mark := range marks {
		aboutHealth := mark.Kind == Unhealthy || mark.Kind == Healthy
		if aboutHealth && mark.Service == s.Name {
			last = mark
		}
	}
	mark := Mark{Time: at, Node: s.Node, Service: s.Name}
	switch {
	case s.Health.State == api.HealthFailing && last.Kind != Unhealthy:
		mark.Kind, mark.Level, mark.Text, mark.Why = Unhealthy, finding.Bad, s.Name+" is unhealthy", s.Health.Text
	case s.Health.State == api.HealthPassing && last.Kind == Unhealthy:
		mark.Kind, mark.Text = Healthy, s.Name+" is serving again"
		mark.Why = fmt.Sprintf("it was unhealthy for %.0f s", at.Sub(last.Time).Seconds())
	default:
		return marks
	}
	return append(marks, mark)
}

// membershipMarks returns the marks for the nodes that have joined or left, and for a change of quorum.
func membershipMarks(at time.Time, was, is *Status, conf *config.Config) (marks []Mark) {
	votes := fmt.Sprintf("votes present: %d, needed for quorum: %d", is.Votes, is.Quorum)
	for _, n := range is.Nodes {
		wasOnline := slices.ContainsFunc(was.Nodes, func(o statuspage.Node) bool {
			return o.Name == n.Name && o.State == "online"
		})
		online := n.State == "online"
		if online == wasOnline {
			continue
		}
		if !was.Member && !n.Local { // This node has just joined, and the others were there first.
			continue
		}
		if online {
			marks = append(marks, joinMark(at, n.Name, votes))
		} else {
			marks = append(marks, departureMark(at, n, conf))
		}
	}
	lackedQuorum := was.Member && !was.Quorate
	switch {
	case was.Quorate && !is.Quorate:
		marks = append(marks, quorumLostMark(at, is.Node, votes))
	case lackedQuorum && is.Quorate:
		marks = append(marks, quorumGainedMark(at, is.Node, votes))
	}
	return marks
}

func quorumGainedMark(at time.Time, node, why string) Mark {
	return Mark{Time: at, Node: node, Kind: Quorum, Text: "Quorum gained on " + node, Why: why}
}

func quorumLostMark(at time.Time, node, why string) Mark {
	return Mark{Time: at, Node: node, Kind: QuorumLost, Level: finding.Bad, Text: "Quorum lost on " + node, Why: why}
}

func joinMark(at time.Time, node, why string) Mark {
	return Mark{Time: at, Node: node, Kind: Joined, Text: node + " joined the cluster", Why: why}
}

// departureMark returns the mark for a node that is no longer a member. It counts as lost, unless fenced says that it
// has left cleanly, or says nothing.
func departureMark(at time.Time, n statuspage.Node, conf *config.Config) Mark {
	mark := Mark{Time: at, Node: n.Name, Kind: Left, Level: finding.Warning, Text: n.Name + " left the cluster"}
	switch api.FenceState(n.Fencing) {
	case api.NodeLeft:
		mark.Why = "it shut down cleanly, so it is not fenced"
	case api.NodeUnknown:
		mark.Why = "fenced does not say whether it shut down cleanly"
	default:
		return lossMark(at, n.Name, conf)
	}
	return mark
}

func configMark(event api.Event) Mark {
	mark := Mark{Time: event.Time, Kind: Configured, Version: event.Version, Why: event.Detail,
		Text: fmt.Sprintf("%s changed the configuration to version %d", cmp.Or(event.By, "Somebody"), event.Version)}
	if event.Node != "" {
		mark.Why = strings.TrimSpace(event.Detail + " on " + event.Node)
	}
	return mark
}

func lossMark(at time.Time, node string, conf *config.Config) Mark {
	return Mark{Time: at, Node: node, Kind: Lost, Level: finding.Bad,
		Text: "Token lost: " + node + " stopped answering",
		Why:  fmt.Sprintf("it crashed, hung or was cut off; the token timeout is %g s", conf.Totem.Token.Seconds())}
}

// withUnobserved adds those of fenced's events that this node did not observe, because it was away, ricci was
// restarted, or no status shows them.
func withUnobserved(observed []Mark, past []api.Event, conf *config.Config) []Mark {
	// Two marks within this time are about the same event. fenced joins and leaves some time apart from corosync.
	const near = time.Minute
	var marks []Mark
	for i, event := range past {
		var mark Mark
		switch event.Kind {
		case api.EventJoined:
			if history.JoinsAgain(event, past[i+1:]) {
				continue
			}
			mark = joinMark(event.Time, event.Node, "it entered the fence domain")
		case api.EventLeft:
			mark = departureMark(event.Time, statuspage.Node{Name: event.Node, Fencing: string(api.NodeLeft)}, conf)
		case api.EventLost:
			mark = lossMark(event.Time, event.Node, conf)
		case api.EventQuorumLost:
			mark = quorumLostMark(event.Time, event.Node, "its partition had only "+event.Detail)
		case api.EventQuorumRegained:
			mark = quorumGainedMark(event.Time, event.Node, "enough votes were present again")
		case api.EventConfigured:
			mark = configMark(event)
		case api.EventMaintenanceOn:
			who, reason, _ := strings.Cut(event.By, ": ")
			mark = Mark{Time: event.Time, Kind: MaintenanceOn, Level: finding.Warning,
				Text: "Maintenance mode was turned on by " + who,
				Why:  cmp.Or(reason, "the cluster ignores failures until it is turned off")}
		case api.EventMaintenanceOff:
			mark = Mark{Time: event.Time, Kind: MaintenanceOff, Text: "Maintenance mode was turned off",
				Why: "the cluster responds to failures again"}
		default:
			continue
		}
		same := func(o Mark) bool {
			return o.Kind == mark.Kind && o.Node == mark.Node && o.Time.Sub(mark.Time).Abs() < near
		}
		if !slices.ContainsFunc(observed, same) {
			marks = append(marks, mark)
		}
	}
	return append(marks, observed...)
}

// Timeline returns the marks for the events of fenced (past) and the decisions of rgmanager, merged with what Observe
// has found. The oldest comes first.
func Timeline(observed []Mark, past []api.Event, decisions []api.Decision, conf *config.Config) []Mark {
	observed = withUnobserved(observed, past, conf)
	// The marks about nodes come first, because the times of the decisions are adjusted to them.
	marks := slices.DeleteFunc(slices.Clone(observed), func(mark Mark) bool { return mark.Service != "" })
	fenced := map[string]time.Time{} // when each node's last successful fencing ended
	for _, op := range history.Ops(past) {
		if op.Reason != api.ReasonStartup { // A node that is fenced at startup was never there to be lost.
			marks = withLoss(marks, op, fenced[op.Name], conf)
		}
		if op.OK {
			fenced[op.Name] = op.End
		}
		marks = append(marks, fenceMarks(op, conf)...)
	}
	marks = append(marks, decisionMarks(decisions, marks, observed)...)
	marks = append(marks,
		slices.DeleteFunc(slices.Clone(observed), func(mark Mark) bool { return mark.Service == "" })...)
	slices.SortStableFunc(marks, func(a, b Mark) int { return cmp.Compare(a.Time.UnixMilli(), b.Time.UnixMilli()) })
	return Newest(withReasons(marks))
}

// serviceOwners has the node of each service, as far as the decisions up to now tell it.
type serviceOwners map[string]string

// follow updates the owners with the next decision, and returns the node on which that decision takes effect.
func (owners serviceOwners) follow(d api.Decision) (node string) {
	switch {
	case d.To == api.ServiceStopping.String(): // d.Node is where the service will go, but it stops on its owner.
		return owners[d.Service]
	case isStart(d):
		owners[d.Service] = cmp.Or(d.Node, owners[d.Service])
		return owners[d.Service]
	case d.From == d.To: // The service stays as it is.
		return d.Node
	}
	node = cmp.Or(d.Node, owners[d.Service])
	delete(owners, d.Service) // Any other change of state takes the service off its node.
	return node
}

func isStart(d api.Decision) bool {
	return d.To == api.ServiceStarting.String() || d.To == api.ServiceStarted.String()
}

// decisionMarks turns rgmanager's decisions into marks. Each mark belongs to the node that has the service at that
// time. nodes has the marks about nodes, and observed has what Observe has found.
func decisionMarks(decisions []api.Decision, nodes, observed []Mark) (marks []Mark) {
	var last time.Time
	owners, previous := serviceOwners{}, map[string]api.Decision{}
	for i, d := range decisions {
		if isTransient(d, decisions[i+1:]) {
			continue
		}
		d = d.InCommandVerbs()
		before, target := previous[d.Service], d.Node
		previous[d.Service] = d
		d.Node = owners.follow(d)
		stoppedToComeHere := before.To == api.ServiceStopping.String() && before.Node == d.Node
		if isStart(d) && stoppedToComeHere { // The second half of a move has the same reason as the first.
			d.Cause, d.Why, d.Candidates = before.Cause, before.Why, nil
		}
		mark := serviceMark(d)
		// A person's request that changes no state is shown as that request. The mark's text then says what was
		// decided, and its reason is the request alone.
		if mark.Kind == Waiting && d.Requested() {
			mark.Kind, mark.Text, d.Why = Requested, mark.Service+": "+d.Why, d.Cause
		}
		movesAway := d.Node != "" && target != "" && target != d.Node
		if movesAway {
			mark.Text += " to move to " + target
		}
		mark.Why, mark.Time = Reason(d), plausibleTime(mark, d.Cause, last, nodes)
		marks, last = append(marks, mark), mark.Time
		end := unobservedEnd(d, decisions[i+1:], observed)
		if end != "" {
			ending := api.Decision{Time: mark.Time, Service: d.Service, Node: d.Node, To: end}
			marks = append(marks, serviceMark(ending))
		}
	}
	return marks
}

// unobservedEnd returns the state in which a start or a stop has ended, if only the next decision tells that.
// Otherwise it returns "". So a start does not look unfinished after a restart of ricci.
func unobservedEnd(d api.Decision, later []api.Decision, observed []Mark) string {
	// end is the state to which the decision leads, or 0 if it begins neither a start nor a stop.
	end := map[string]api.ServiceState{
		api.ServiceStarting.String(): api.ServiceStarted, api.ServiceStopping.String(): api.ServiceDisabled,
	}[d.To]
	next := slices.IndexFunc(later, func(l api.Decision) bool { return l.Service == d.Service })
	if end == 0 || d.From == d.To {
		return ""
	}
	if next < 0 || later[next].From != end.String() {
		return ""
	}
	alreadyObserved := slices.ContainsFunc(observed, func(o Mark) bool {
		sameEvent := o.Service == Short(d.Service) && o.Kind == MarkKind(end.String())
		inPeriod := !o.Time.Before(d.Time) && o.Time.Before(later[next].Time.Add(lag))
		return sameEvent && inPeriod
	})
	if alreadyObserved {
		return ""
	}
	return end.String()
}

// isTransient reports whether a service was stopped only for a moment: between the
// fencing and the next start, or while the nodes of a cluster start.
func isTransient(d api.Decision, later []api.Decision) bool {
	if d.To != api.ServiceStopped.String() {
		return false
	}
	// Cause is the event that called for a decision. Why only repeats it if the decision has no reason of its own.
	if d.From != d.To && d.Cause != d.Why {
		return false // A real stop with a reason of its own is always shown.
	}
	return slices.ContainsFunc(later, func(l api.Decision) bool {
		return l.Service == d.Service && l.Time.Sub(d.Time) < lag
	})
}

// plausibleTime returns the time to show for the mark of a decision. It is not before last, the time of the previous
// decision. Nor is it before the mark in nodes for the loss that the decision waits on, or for the join that caused
// it: ricci notices losses and joins a little later than rgmanager does.
func plausibleTime(mark Mark, cause string, last time.Time, nodes []Mark) time.Time {
	at := mark.Time
	if at.Nanosecond() == 0 { // A decision from before this node joined has only whole seconds.
		at = endOfSecond(at)
	}
	for _, n := range nodes {
		awaited := mark.Kind == Waiting && n.Kind == Lost && n.Node == mark.Node
		namesJoin := cause == api.ValidatedCause(n.Node) || cause == "node "+n.Node+" joined"
		caused := n.Kind == Joined && namesJoin
		comesFirst := awaited || caused
		noticedLate := n.Time.After(at) && n.Time.Sub(at) < lag
		if comesFirst && noticedLate {
			at = n.Time
		}
	}
	if at.Before(last) {
		return last
	}
	return at
}

// withReasons completes the starts and stops that Observe has found, which have no reason of their own. Each gets the
// reason of the service's previous mark, or is dropped if it only repeats that mark. If a service has started within
// lag, its mark "starting" is dropped. Marks are dropped by clearing their Kind, and deleted at the end.
func withReasons(marks []Mark) []Mark {
	last := map[string]*Mark{}
	for i := range marks {
		mark := &marks[i]
		before := cmp.Or(last[mark.Service],
			&Mark{Why: "the reason is no longer in rgmanager's history"})
		if mark.Service != "" && mark.Why == "" {
			sameNode := mark.Node == before.Node || mark.Node == ""
			if sameNode && mark.Kind == before.Kind {
				mark.Kind = ""
				continue
			}
			mark.Why, mark.Node = before.Why, cmp.Or(mark.Node, before.Node)
			if before.Kind == MarkKind(api.ServiceStarting.String()) && mark.Time.Sub(before.Time) < lag {
				before.Kind = ""
			}
		}
		if !slices.Contains([]MarkKind{Waiting, Requested, Unhealthy, Healthy}, mark.Kind) {
			last[mark.Service] = mark
		}
	}
	return slices.DeleteFunc(marks, func(mark Mark) bool { return mark.Kind == "" })
}

// withLoss makes sure that the loss of a failed node comes before its fencing. If ricci has noticed the loss later
// than fenced, the mark is moved to the start of the fencing. If ricci was not running, a mark is added. A loss before
// the time after belongs to an earlier fencing of the node.
func withLoss(marks []Mark, op api.FenceOp, after time.Time, conf *config.Config) []Mark {
	for i, mark := range marks {
		isLoss := mark.Kind == Lost && mark.Node == op.Name
		inTime := mark.Time.After(after) && mark.Time.Before(op.End.Add(lag))
		if isLoss && inTime {
			if mark.Time.After(op.Start) {
				marks[i].Time = op.Start
			}
			return marks
		}
	}
	if op.Reason != api.ReasonNode {
		return marks
	}
	return append(marks, lossMark(op.Start, op.Name, conf))
}

// fenceMarks returns the mark for the end of a fencing. If it has failed, or an agent has done it, the mark for its
// beginning comes first.
func fenceMarks(op api.FenceOp, conf *config.Config) []Mark {
	master := fmt.Sprint("node ", op.Master)
	if n := conf.NodeByID(int(op.Master)); n != nil {
		master = n.Name
	}
	end := Mark{Time: op.End, Node: op.Name, Kind: Fenced, Text: op.Name + " was fenced"}
	switch {
	case !op.OK:
		end.Kind, end.Level, end.Text = FenceFailed, finding.Bad, op.Name+" could not be fenced"
		end.Why = fmt.Sprintf("%s (attempts: %d)", cmp.Or(op.Detail, op.Code.String()), max(op.Attempts, 1))
	case op.How == api.HowAgent:
		end.Why = fmt.Sprintf("%s confirmed it after %.1f s, so its services can start elsewhere",
			op.Agent, op.End.Sub(op.Start).Seconds())
	case op.How == api.HowMember:
		end.Kind, end.Text, end.Why = Joined, op.Name+" needs no fencing", "it came back with a clean start"
		return []Mark{end}
	case op.How == api.HowOverride:
		end.Why = "an administrator confirmed that it is off"
		return []Mark{end}
	case op.How == api.HowExternal:
		end.Why = "fence_node ran on " + master
		return []Mark{end}
	default:
		end.Why = cmp.Or(op.Detail, op.How.String())
		return []Mark{end}
	}
	return []Mark{{Time: op.Start, Node: op.Name, Kind: Fencing, Level: finding.Warning,
		Text: master + " began to fence " + op.Name,
		Why:  op.Reason.String() + "; its services must not start elsewhere until it is known to be off"}, end}
}

// serviceMark returns the mark for a decision, still without a reason.
func serviceMark(d api.Decision) Mark {
	name := Short(d.Service)
	mark := Mark{
		Time: d.Time, Node: d.Node, Service: name, Kind: MarkKind(d.To), Level: finding.Warning,
		Text: name + " " + d.To,
	}
	switch d.To {
	case d.From:
		mark.Kind, mark.Text = Waiting, name+" stays where it is"
		if d.Node == "" {
			mark.Text = name + " stays " + d.To
		}
		return mark
	case api.ServiceStarted.String():
		mark.Level = finding.Good
	case api.ServiceFailed.String(), api.ServiceRecoverable.String(), api.ServiceRecovering.String():
		mark.Level = finding.Bad
	}
	if d.Node != "" {
		mark.Text += " on " + d.Node
	}
	return mark
}

// Reason returns a decision in one line: its cause, the rule, and the first candidates.
func Reason(d api.Decision) string {
	const most = 4
	d = d.InCommandVerbs()
	text := strings.Join(slices.Compact([]string{d.Cause, d.Why}), ": ")
	var verdicts []string
	for _, c := range d.Candidates[:min(len(d.Candidates), most)] {
		verdicts = append(verdicts, c.Node+": "+c.Verdict)
	}
	if more := len(d.Candidates) - most; more > 0 {
		verdicts = append(verdicts, fmt.Sprint(more, " more"))
	}
	if len(verdicts) > 1 {
		text += " (" + strings.Join(verdicts, "; ") + ")"
	}
	return text
}
