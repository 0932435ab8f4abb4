package executor_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// disk is the data of a synchronous resource on one node.
type disk struct {
	at     resource.Position
	health resource.Health
	// lag is what it lacks and backlog what it has not replayed, both in bytes.
	// unreadable hides at, and early lets a failed promotion change nothing.
	lag, backlog      uint64
	unreadable, early bool
	// told is at as of the last follow without a primary, until any other action.
	told string
	// backup and record are what the line "backup" has saved.
	backup resource.Position
	record []state.Setting
}

// unknownExit makes a failure of a synchronous resource one that has found nothing out.
const unknownExit = 75

// repeated is the detail of an action that the golden file leaves out.
const repeated = "again"

func (c clones) disk(node string) *disk {
	c.disks[node] = cmp.Or(c.disks[node], &disk{at: resource.Position{System: "1", End: 0x100,
		History: []resource.Timeline{{ID: 1}}}})
	return c.disks[node]
}

// doData plays the lines that are about the data of a synchronous resource, and reports whether it was one:
//
//	commit NODE                           the server there writes
//	branch NODE                           it begins a timeline, as when it is promoted by hand
//	backup NODE                           of its data and its record
//	data NODE old|none|foreign|swap       swap exchanges the data and their backup
//	record NODE old|none
//	health NODE [stalled|unfit|paused|problem|flood|lag|backlog|unreadable|early]...
//	room NODE                             its settings can be written again
//	cost &                                what the nodes have done since the last such line
func (p *play) doData(w []string) bool {
	if w[0] == "cost" {
		fmt.Fprintln(&p.out, "   ", strings.TrimPrefix(fmt.Sprint(p.clones.cost), "map"))
		clear(p.clones.cost)
		return true
	}
	if len(w) < 2 || !slices.Contains(p.names, w[1]) {
		return false
	}
	d, has := p.clones.disk(w[1]), func(word string) bool { return slices.Contains(w[2:], word) }
	switch w[0] {
	case "commit":
		d.at.End += 0x100
		p.replicate(w[1])
	case "branch":
		history := append(slices.Clone(d.at.History), resource.Timeline{ID: d.at.Timeline().ID + 1, Begin: d.at.End})
		d.at, d.early = resource.Position{System: d.at.System, History: history, End: d.at.End + 0x10}, true
		delete(p.clones.follows, "postgres:main "+w[1])
	case "backup":
		d.backup, d.record = d.at, p.clones.settings[w[1]]
	case "data":
		was := d.at
		d.at = map[string]resource.Position{"old": d.backup, "swap": d.backup,
			"foreign": {System: "2", History: []resource.Timeline{{ID: 1}}, End: 0x9000}}[w[2]]
		d.backup = was
	case "record":
		p.clones.settings[w[1]] = map[string][]state.Setting{"old": d.record}[w[2]]
	case "room":
		p.clones.full[w[1]] = false
		p.procs[w[1]].Do(executor.SaveSettings{Settings: p.clones.settings[w[1]]})
	case "health":
		text := func(word string) string { return map[bool]string{true: "it is " + word}[has(word)] }
		d.health = resource.Health{Stalled: text("stalled"), Unfit: text("unfit"), NotReplaying: has("paused")}
		if has("problem") {
			d.health.Problems = []resource.Problem{{Kind: "archive", Text: "two\nlines", Remedy: "repair\tit"}}
			d.health.Digests = []resource.Digest{{Name: "work\nmem", Sum: 1}}
		}
		if has("flood") {
			d.health = resource.Health{Unfit: "two\nlines", Problems: make([]resource.Problem, 100),
				Digests: make([]resource.Digest, 1000)}
		}
		size := func(word string) uint64 { // WORD is one byte beyond the limit, and "small-WORD" is at it
			return map[bool]uint64{true: 16<<20 + 1}[has(word)] + map[bool]uint64{true: 16 << 20}[has("small-"+word)]
		}
		d.lag, d.backlog, d.unreadable, d.early = size("lag"), size("backlog"), has("unreadable"), has("early")
	default:
		return false
	}
	return true
}

// replicate gives the data of a primary to the standbys that stream.
func (p *play) replicate(primary string) {
	for key, source := range p.clones.follows {
		if _, node, _ := strings.Cut(key, " "); source == primary && !p.clones.stalled[node] {
			p.clones.disk(node).at = p.clones.disk(primary).at
		}
	}
}

// runData adds to runInstance what depends on the data, and returns the detail to tell.
func (a *actor) runData(call resource.Call, end *executor.AgentEnded, detail string) string {
	c, facts, key := a.p.clones, call.Instance, call.Node.ID()+" "+a.name
	d := c.disk(a.name)
	told := d.told
	c.cost[a.name+" "+call.Action]++
	if call.Action != "status" {
		d.told = ""
	}
	switch primary := c.disk(facts.Primary); {
	case end.Exit == unknownExit:
		return detail
	case call.Action == "status":
		end.Report.Health = new(d.health)
	case call.Action == resource.ActionPromote && !d.early:
		history := append(slices.Clone(d.at.History), resource.Timeline{ID: d.at.Timeline().ID + 1, Begin: d.at.End})
		d.at = resource.Position{System: d.at.System, History: history, End: d.at.End + 0x10}
	case call.Action == resource.ActionReach:
		end.Report.Position, detail = new(d.at), facts.Position.String()
		if d.at.Empty() || !d.at.Contains(facts.Position) {
			end.Exit, end.Reason = 1, "it holds "+d.at.String()
		}
	case call.Action == resource.ActionFollowers:
		a.p.replicate(a.name)
		if safe := c.disk(cmp.Or(facts.SyncStandby, a.name)).at; safe.Timeline() == d.at.Timeline() {
			end.Report.Position = &safe
		}
		for i, f := range end.Report.Followers {
			end.Report.Followers[i].Lag, end.Report.Followers[i].Backlog = c.disk(f.Node).lag, c.disk(f.Node).backlog
		}
	case call.Action == resource.ActionDemote, call.Action == resource.ActionFollow && facts.Primary == "":
		if !d.unreadable {
			end.Report.Position = new(d.at)
		}
		if d.told = d.at.String(); d.told == told {
			return repeated
		}
	case call.Action != resource.ActionFollow || end.Exit != 0:
		return detail
	case facts.Rebuild:
		d.at, end.Report.Rebuilt, detail = primary.at, true, detail+", rebuilt"
	case primary.at.Contains(d.at):
		return detail
	case d.at.System == primary.at.System && slices.Contains(facts.Abandoned, d.at.Timeline()):
		d.at, detail = primary.at, detail+", rewound"
	default:
		end.Exit, end.Reason, c.follows[key] = 1, "it holds data that the primary lacks", ""
	}
	return detail
}

// describe returns the fields of a replication that are set.
func describe(r *api.Replication) string {
	text := fmt.Sprintf("eligible %v", r.Eligible)
	add := func(label string, value any) {
		if s := fmt.Sprint(value); !slices.Contains([]string{"", "false", "[]"}, s) {
			text += strings.TrimSuffix(", "+label+" "+s, " true")
		}
	}
	add("primary", r.Primary)
	add("synchronous standby", r.SyncStandby)
	add("followers", r.Followers)
	add("last known", r.LastKnown)
	for _, d := range r.Data {
		add(d.Node+" holds", d.Holds)
		add(d.Node+" is complete", d.Complete)
		add(d.Node+" is remote", d.Remote)
		add(d.Node+" is stale", d.Stale)
		add(d.Node+":", d.Health.Stalled+d.Health.Unfit)
		if h := d.Health; len(h.Digests) > 1 {
			add(d.Node+" has problems and digests:", fmt.Sprint(len(h.Problems), len(h.Digests)))
			continue
		}
		add(d.Node+" has", d.Health.Problems)
		add(d.Node+" has", d.Health.Digests)
	}
	return text
}
