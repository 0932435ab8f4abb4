//go:build linux && (system || lab)

package compare

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
)

// A story is a few resources with their constraints, and the faults that they get. Its seed decides everything, and it
// shares nothing with other stories but the nodes. So many of them play in one cluster at once, and each can be
// replayed alone. No two nodes have the same score for anything.

var (
	firstSeed = flag.Uint64("seed", 1, "the first story")
	seeds     = flag.Uint64("seeds", 0, "how many stories to play, if not the usual number")
)

const (
	// fencingEvery is the distance between the seeds of stories in which a node is fenced. They play alone.
	fencingEvery = 25
	// batchSize is how many others play at once. With 48, Pacemaker ends its own daemons as unresponsive on two cores.
	batchSize = 16
	// storyInterval is that of the monitors, in seconds.
	storyInterval = 3
)

var storyNodes = []string{"n1", "n2", "n3"}

// acts are the parts of every story. Those of fencing end after the first fault.
var acts = []string{"the start", "the first fault", "the second fault", "the standby of n1", "the return of n1"}

type story struct {
	seed uint64
	rand *rand.Rand
	// resources and constraints are XML.
	resources, constraints string
	// parts has the IDs of the primitives. blocks has those whose failed stop does not fence the node.
	parts  []string
	blocks map[string]bool
	// fencer is the primitive whose failed check fences the node, or "".
	fencer string
}

func (s *story) fences() bool { return s.seed%fencingEvery == 0 }

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// storyOf makes the configuration of a story.
func storyOf(seed uint64) *story {
	s := &story{seed: seed, rand: rand.New(rand.NewPCG(seed, 45)), blocks: map[string]bool{}}
	switch s.rand.IntN(10) {
	case 0, 1, 2:
		s.locate(s.group("web", 1+s.rand.IntN(4)))
	case 3:
		web, more := s.group("web", 2), s.group("more", 1, pick(s.rand, "critical=true", "critical=false"))
		s.locate(web)
		s.colocate(more, web, "INFINITY", "")
		s.order(web, "start", more)
	case 4:
		db, app := s.group("db", 1+s.rand.IntN(2)), s.group("app", 1+s.rand.IntN(2))
		s.locate(db)
		s.locate(app)
		s.order(db, "start", app)
	case 5:
		db, test := s.group("db", 1+s.rand.IntN(2)), s.group("test", 1)
		s.locate(db)
		s.locate(test)
		s.colocate(test, db, "-INFINITY", "")
	case 6:
		base, app := s.clone("base", "interleave=true"), s.group("app", 1+s.rand.IntN(2))
		s.locate(app)
		s.colocate(app, base, "INFINITY", "")
		s.order(base, "start", app)
	default:
		// Without a threshold, Pacemaker would promote in vain forever.
		db := s.clone("db", "promotable=true", fmt.Sprint("migration-threshold=", 1+s.rand.IntN(3)))
		if n := s.rand.IntN(3); n > 0 {
			front := s.group("front", n)
			s.colocate(front, db, "INFINITY", ` with-rsc-role="Promoted"`)
			s.order(db, "promote", front)
		}
	}
	return s
}

func (s *story) id(name string) string { return fmt.Sprintf("s%d-%s", s.seed, name) }

// block returns a block of values, each given as "name=value".
func block(kind, id string, values ...string) string {
	text := ""
	for _, v := range values {
		if name, value, found := strings.Cut(v, "="); found {
			text += fmt.Sprintf(`<nvpair id="%s-%s" name="%[2]s" value="%s"/>`, id, name, value)
		}
	}
	return fmt.Sprintf(`<%s id="%s">%s</%[1]s>`, kind, id, text)
}

// threshold returns a migration-threshold in one of n cases, or else "".
func (s *story) threshold(n int) string {
	if s.rand.IntN(n) > 0 {
		return ""
	}
	return fmt.Sprint("migration-threshold=", 1+s.rand.IntN(3))
}

func (s *story) primitive(id, onFail string, promotable bool, meta ...string) string {
	s.parts = append(s.parts, id)
	stop := "fence"
	if !s.fences() && s.rand.IntN(8) == 0 {
		stop, s.blocks[id] = "block", true
	}
	if s.fences() && s.fencer == "" && s.rand.IntN(4) == 0 {
		onFail, s.fencer = "fence", id
	}
	op := func(name string, interval int, more string) string {
		return fmt.Sprintf(`<op id="%s-%s-%d" name="%[2]s" interval="%[3]d" timeout="120"%s/>`,
			id, name, interval, more)
	}
	ops := op("start", 0, "") + op("stop", 0, ` on-fail="`+stop+`"`) +
		op("monitor", storyInterval, ` on-fail="`+onFail+`"`)
	if promotable {
		ops += op("promote", 0, "") + op("demote", 0, "") +
			op("monitor", storyInterval+1, ` role="Promoted" on-fail="`+onFail+`"`)
	}
	return fmt.Sprintf(`<primitive id="%s" class="ocf" provider="lab" type="part">%s<operations>%s</operations>`+
		"</primitive>\n", id, block("meta_attributes", id+"-meta", meta...), ops)
}

// group adds a group of n primitives, and returns its ID.
func (s *story) group(name string, n int, meta ...string) string {
	id := s.id(name)
	text := block("meta_attributes", id+"-meta", append(meta, s.threshold(3))...)
	for i := range n {
		onFail := "restart"
		if s.rand.IntN(12) == 0 {
			onFail = "stop"
		}
		text += s.primitive(fmt.Sprint(id, i+1), onFail, false, s.threshold(6))
	}
	s.resources += `<group id="` + id + `">` + text + "</group>\n"
	return id
}

// clone adds a clone of one primitive, and returns its ID. The promotion scores are node attributes; see cibOf.
func (s *story) clone(name string, meta ...string) string {
	id := s.id(name)
	s.resources += `<clone id="` + id + `-clone">` + block("meta_attributes", id+"-clone-meta", meta...) +
		s.primitive(id, "restart", slices.Contains(meta, "promotable=true")) + "</clone>\n"
	return id + "-clone"
}

// locate gives a resource an order of the nodes. The last one may be banned.
func (s *story) locate(id string) {
	scores := []string{"90", "30", pick(s.rand, "10", "10", "-INFINITY")}
	for i, k := range s.rand.Perm(len(storyNodes)) {
		s.constraints += fmt.Sprintf(`<rsc_location id="%s-on-%s" rsc="%[1]s" node="%[2]s" score="%s"/>`+"\n",
			id, storyNodes[k], scores[i])
	}
}

func (s *story) colocate(id, with, score, more string) {
	s.constraints += fmt.Sprintf(`<rsc_colocation id="%s-with" rsc="%[1]s" with-rsc="%s" score="%s"%s/>`+"\n",
		id, with, score, more)
}

func (s *story) order(first, action, then string) {
	s.constraints += fmt.Sprintf(
		`<rsc_order id="%s-after" first="%s" first-action="%s" then="%[1]s" then-action="start"/>`+"\n",
		then, first, action)
}

// cibOf returns the CIB of some stories. Pacemaker sees the load of the whole computer, and must not slow down for it.
func cibOf(stories []*story) []byte {
	var nodes, resources, constraints string
	for _, s := range stories {
		resources, constraints = resources+s.resources, constraints+s.constraints
	}
	for i, name := range storyNodes {
		var scores []string
		for _, s := range stories {
			if strings.Contains(s.resources, "promotable") {
				scores = append(scores, fmt.Sprintf("master-%s=%d", s.id("db"), 100*(1+(i+int(s.seed))%3)))
			}
		}
		nodes += fmt.Sprintf(`<node id="%d" uname="%s">%s</node>`,
			i+1, name, block("instance_attributes", name, scores...))
	}
	return fmt.Appendf(nil, `<cib validate-with="pacemaker-3.7" admin_epoch="1" epoch="%d" num_updates="0">
<configuration><crm_config>%s</crm_config><nodes>%s</nodes>
<resources><primitive id="zvm" class="stonith" type="fence_zvmip">%s</primitive>
%s</resources><constraints>%s</constraints><rsc_defaults>%s</rsc_defaults></configuration><status/></cib>`,
		1+1000*len(stories),
		block("cluster_property_set", "cib-bootstrap-options", "cluster-name=lab", "load-threshold=10000%",
			"node-action-limit=50", "dc-deadtime=5s"),
		nodes, block("instance_attributes", "zvm-login", "ip=zvm", "username=CMANAGER", "password=SECRET",
			"disable_ssl=1", "pcmk_host_map=n1:N1;n2:N2;n3:N3"),
		resources, constraints, block("meta_attributes", "defaults", "resource-stickiness=1000"))
}

// faults returns those of an act. They hit what runs, and the second act often hits the primitive of the first again.
func (s *story) faults(act int, runs cib.Placement, earlier []fault) []fault {
	r := rand.New(rand.NewPCG(s.seed, uint64(act)))
	id := pick(r, s.parts...)
	if len(earlier) > 0 && r.IntN(2) == 0 {
		id = earlier[0].resource
	}
	if s.fencer != "" {
		id = s.fencer
	}
	if len(runs[id]) == 0 {
		return nil
	}
	at := pick(r, runs[id]...)
	if i := slices.IndexFunc(runs[id], func(p cib.Place) bool { return p.Promoted }); i >= 0 && r.IntN(4) > 0 {
		at = runs[id][i]
	}
	here, anywhere, somewhere := instance{id, at.Node}, instance{resource: id}, instance{id, pick(r, storyNodes...)}
	dies := fault{convert.FailedCheck, here}
	switch {
	case s.fencer != "":
		return []fault{dies}
	case s.fences(), s.blocks[id] && r.IntN(2) == 0:
		return []fault{dies, {convert.FailedStop, here}}
	case at.Promoted && r.IntN(2) == 0:
		return pick(r, []fault{{convert.LostRole, here}}, []fault{dies, {convert.FailedPromotion, somewhere}})
	}
	return pick(r, []fault{dies}, []fault{dies}, []fault{dies}, []fault{dies, {convert.FailedStart, here}},
		[]fault{dies, {convert.FailedStart, here}}, []fault{dies, {convert.StartsNowhere, anywhere}},
		[]fault{{convert.FailedStart, somewhere}}, []fault{{convert.StartsNowhere, anywhere}})
}

// own returns the part of an answer that is about the story.
func (s *story) own(all answer) answer {
	a := answer{runs: maps.Clone(all.runs), restarted: maps.Clone(all.restarted), fenced: all.fenced}
	maps.DeleteFunc(a.runs, func(id string, _ []cib.Place) bool { return !slices.Contains(s.parts, id) })
	maps.DeleteFunc(a.restarted, func(x instance, _ bool) bool { return !slices.Contains(s.parts, x.resource) })
	return a
}

// batch is the stories of one cluster.
type batch struct {
	stories  []*story
	text     []byte
	cib      *cib.CIB
	imported *convert.Result
}

// batches returns the stories of the flags. usual is their number unless a flag gives it.
func batches(t *testing.T, usual uint64, options convert.Options) (all []*batch) {
	if *seeds > 0 {
		usual = *seeds
	}
	var open *batch
	for seed := *firstSeed; seed < *firstSeed+usual; seed++ {
		s := storyOf(seed)
		if s.fences() {
			all = append(all, &batch{stories: []*story{s}})
			continue
		}
		if open == nil || len(open.stories) == batchSize {
			open = &batch{}
			all = append(all, open)
		}
		open.stories = append(open.stories, s)
	}
	for _, b := range all {
		b.text = cibOf(b.stories)
		b.cib = must(cib.Parse("stories", b.text))(t)
		b.imported = convert.Import(b.cib, options)
		if b.imported.Refused() {
			t.Fatal(b.imported.Text())
		}
	}
	return all
}

// scene is an act of a batch, and its end under Pacemaker.
type scene struct {
	event event
	end   answer
}

// record plays all acts of a batch with Pacemaker.
func (b *batch) record(play func(event) answer) []scene {
	all := []scene{{end: play(event{})}}
	for act := 1; act < len(acts) && (act == 1 || !b.stories[0].fences()); act++ {
		e := event{standby: map[int]string{3: "n1"}[act], resumes: map[int]string{4: "n1"}[act]}
		for _, s := range b.stories {
			if act < 3 {
				e.faults = append(e.faults, s.faults(act, all[act-1].end.runs, s.faultsIn(all))...)
			}
		}
		all = append(all, scene{e, play(e)})
	}
	return all
}

func (s *story) faultsIn(scenes []scene) (all []fault) {
	for _, x := range scenes {
		for _, f := range x.event.faults {
			if slices.Contains(s.parts, f.resource) {
				all = append(all, f)
			}
		}
	}
	return all
}

// tally counts how stories have ended.
type tally struct {
	outcomes map[Outcome]int
	// acts is how many have ended the same, and reasons counts the stories for each sentence of the import.
	acts    int
	reasons map[string]int
}

func newTally(t *testing.T) *tally {
	x := &tally{outcomes: map[Outcome]int{}, reasons: map[string]int{}}
	t.Cleanup(func() {
		for _, text := range slices.Sorted(maps.Keys(x.reasons)) {
			t.Logf("%3d listed: %s", x.reasons[text], text)
		}
		t.Logf("stories: %d the same, %d with a listed difference, %d different; %d acts have ended the same",
			x.outcomes[Same], x.outcomes[Listed], x.outcomes[Different], x.acts)
	})
	return x
}

// replay plays the same acts with haobox. play also gets the stories that still count. One in which something runs
// elsewhere counts no longer, because its next faults would hit other things.
func (b *batch) replay(t *testing.T, x *tally, scenes []scene, play func(scene, []*story) answer) {
	left, outcomes := slices.Clone(b.stories), map[*story]Outcome{}
	var ours []answer
	for act, sc := range scenes {
		ours = append(ours, play(sc, left))
		left = slices.DeleteFunc(left, func(s *story) bool {
			found := differences(b.cib, s.own(sc.end), s.own(ours[act]))
			if len(found) == 0 {
				x.acts++
				return false
			}
			outcomes[s] = explain(found, b.imported, s.troubles(scenes[:act+1], ours[act]))
			if outcomes[s] == Different {
				t.Errorf("story %d differs after %s; replay it with -seed %[1]d -seeds 1:\n%[3]s",
					s.seed, acts[act], s.tell(b, scenes, ours, found))
				return true
			}
			_, sentence, _ := strings.Cut(strings.ReplaceAll(found[0].Listed, s.id(""), ""), ": ")
			x.reasons[sentence]++
			if *seeds == 1 {
				t.Log(s.tell(b, scenes, ours, found))
			}
			return !equal(s.own(sc.end).runs, s.own(ours[act]).runs)
		})
	}
	for _, s := range b.stories {
		if outcomes[s] == "" {
			outcomes[s] = Same
		}
		x.outcomes[outcomes[s]]++
	}
}

// troubles returns the faults of a story so far. ours is where haobox has ended after the last.
func (s *story) troubles(scenes []scene, ours answer) []fault {
	all, earlier := s.faultsIn(scenes), scenes[:len(scenes)-1]
	for _, f := range s.faultsIn(earlier) {
		for _, node := range storyNodes {
			at := instance{f.resource, node}
			// Pacemaker has given up on the node, where the primitive has died or was tried.
			banned := slices.ContainsFunc(earlier, func(x scene) bool {
				failed := x.end.tried[at] || slices.Contains(x.event.faults, fault{convert.FailedCheck, at})
				return failed && !slices.Contains(x.end.nodes(f.resource, false), node)
			})
			if banned && ours.tried[at] {
				all = append(all, fault{convert.Banned, at})
			}
		}
	}
	last := scenes[len(earlier):]
	for _, f := range s.faultsIn(last) {
		if f.Trouble == convert.FailedCheck && cameBack(f.instance, last[0].end, ours) {
			all = append(all, fault{convert.Banned, f.instance})
		}
	}
	return all
}

// cameBack reports whether haobox has returned to the node where a primitive died, in the same act. Both cluster
// managers must have tried the same other nodes, and Pacemaker must have given up. A restart in place does not count,
// because it would hide a threshold that haobox ignores.
func cameBack(died instance, theirs, ours answer) bool {
	elsewhere := func(a answer) []string {
		return slices.DeleteFunc(slices.Clone(storyNodes), func(node string) bool {
			return node == died.node || !a.tried[instance{died.resource, node}]
		})
	}
	return len(theirs.runs[died.resource]) == 0 && ours.tried[died] &&
		len(elsewhere(ours)) > 0 && slices.Equal(elsewhere(ours), elsewhere(theirs))
}

// tell returns a story up to a difference.
func (s *story) tell(b *batch, scenes []scene, ours []answer, found []Difference) string {
	var text strings.Builder
	for _, id := range s.parts {
		r := b.cib.Resource(id)
		fmt.Fprintf(&text, "%s: threshold %q, on-fail %s, critical %q, a failed stop blocks: %v\n", id,
			r.Meta.Get("migration-threshold"), r.Monitors()[0].Settings.Get("on-fail"),
			r.Meta.Get("critical"), s.blocks[id])
	}
	text.WriteString(s.constraints)
	for act := range ours {
		fmt.Fprintf(&text, "%s %v:", acts[act], s.faultsIn(scenes[act:act+1]))
		for _, id := range s.parts {
			fmt.Fprintf(&text, " %s: %s;", id, scenes[act].end.words(id))
		}
		text.WriteString("\n")
	}
	for _, d := range found {
		fmt.Fprintf(&text, "  %s: Pacemaker %s; haobox %s; listed: %q\n", d.Resource, d.Pacemaker, d.Haobox, d.Listed)
	}
	return text.String()
}

func (f fault) String() string {
	return strings.TrimSpace(map[convert.Trouble]string{
		convert.FailedCheck: "dies", convert.FailedStart: "start-fails", convert.StartsNowhere: "start-fails",
		convert.FailedStop: "stop-fails", convert.FailedPromotion: "promote-fails", convert.LostRole: "promote-lies",
	}[f.Trouble] + " " + f.resource + " " + f.node)
}
