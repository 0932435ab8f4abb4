package postgres

import (
	"reflect"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// These match steps of the agent.
const (
	waitingCommit = "synchronous_commit = on; "
	localCommit   = "synchronous_commit = local; "
	chosenSQL     = "sync_priority > 0) AND"
	caughtUpSQL   = "w.flush_lsn >= "
	sendersMatch  = "SELECT pg_conf_load_time(), own"
)

// newPrimaryOfN2 is a primary whose commits wait as soon as it is told so, and whose standby n2 has all WAL.
func newPrimaryOfN2(f *fakeNode) {
	f.start()
	f.promoted, f.agent, f.info.SyncStandby = true, Agent(f.machine()), "n2"
}

// usualAnswers must come after the rules of a test, which take precedence.
func usualAnswers(f *fakeNode) {
	commits := 0
	f.on(waitingCommit).say("").do(func() { commits++ })
	seen := f.on("'SyncRep'")
	seen.do(func() { seen.say(truth(commits > 1)) })
	f.watch(localCommit, "commit").say("")
	f.on(chosenSQL).say("t")
	f.on(caughtUpSQL).say("t")
	f.on(sendersMatch).say("1|0/1108|5|t|t|0/1108|0/1108")
	f.on("a.application_name").say("haobox_n2|haobox_n2|10.0.0.2")
	f.on("n.reset_val").say("1|x|f|on|on")
}

// sync succeeds only when the standby has every acknowledged commit, and every later one waits for it.
func TestSync(t *testing.T) {
	t.Parallel()
	const named, proven = "wait for no standby, wait for haobox_n2", "wait for no standby, wait for haobox_n2, commit"
	synced := func(f *fakeNode) { usualAnswers(f); f.must("sync"); f.rules = nil }
	alone := func(f *fakeNode) { synced(f); f.info.SyncStandby = "" }
	then := func(first func(*fakeNode), action string) func(*fakeNode) {
		return func(f *fakeNode) {
			first(f)
			usualAnswers(f)
			f.must(action)
			f.rules, f.info.SyncStandby = nil, "n2"
		}
	}
	shows := func(settings string) func(*fakeNode) {
		return then(func(f *fakeNode) {
			synced(f)
			f.on(sendersMatch).say("2|0/1108|||||")
			f.on("n.reset_val").say(settings)
		}, "followers")
	}
	lockedOut := func(f *fakeNode) { f.on(isStandbySQL).fail(locked) }
	promoted := func(f *fakeNode) { f.put(fakeRun+"/state", statePromoted) }
	stories := []story{
		{"the first time", nothing, proven, ""},
		{"again", synced, "commit", ""},
		{"a standby", func(f *fakeNode) { f.promoted = false }, "failed", "is not a primary"},
		{"no answer", func(f *fakeNode) { promoted(f); lockedOut(f) }, "failed", "is not a primary"},
		{"no second login", func(f *fakeNode) { f.on("login").after(1).fail(notReady) }, "wait for haobox_n2, failed",
			""},
		{"no reload", func(f *fakeNode) { f.on("signal 1").fail(broken).only(1) }, "wait for haobox_n2, failed",
			"reload"},
		{"commits do not wait", func(f *fakeNode) { f.on("'SyncRep'").fail(broken) }, named + ", failed",
			"not synchronous"},
		{"the test commit fails", func(f *fakeNode) { f.watch(waitingCommit, "try").fail(broken) },
			"wait for no standby, try, wait for haobox_n2, failed", "not synchronous"},
		{"another sender confirms", func(f *fakeNode) { f.on(chosenSQL).fail(broken) }, named + ", failed",
			"not streaming"},
		{"no commit", func(f *fakeNode) { f.on(localCommit).fail(broken) }, named + ", failed", "it broke"},
		{"no survey", func(f *fakeNode) { f.on(sendersMatch).fail(broken) }, proven + ", failed", "it broke"},
		{"asynchronous commits", func(f *fakeNode) { f.on("n.reset_val").say("1|x|f|off|on") }, proven + ", failed",
			"synchronous_commit = off"},
		{"the standby lags", func(f *fakeNode) { f.on(caughtUpSQL).fail(broken) }, proven + ", failed",
			"not caught up"},
		{"release", func(f *fakeNode) { alone(f); f.watch(waitingCommit, "try") }, "wait for nobody, try", ""},
		{"release, with two copies", func(f *fakeNode) {
			alone(f)
			f.set("min_copies", "2")
			f.watch(waitingCommit,
				"try")
		},
			"wait for no standby", ""},
		{"release without a reload", func(f *fakeNode) { alone(f); f.on("signal 1").fail(broken) }, "failed",
			"reload"},
		{"release without effect", func(f *fakeNode) { alone(f); f.on(waitingCommit).fail(broken) },
			"wait for nobody, failed", "still waiting"},
		{"release behind a lock", func(f *fakeNode) { alone(f); promoted(f); lockedOut(f) }, "wait for nobody", ""},
		{"a lock on any other server", func(f *fakeNode) { alone(f); lockedOut(f) }, "failed", "is not a primary"},
		{"release on a standby", func(f *fakeNode) { alone(f); promoted(f); f.promoted = false }, "failed",
			"not a primary"},
		{"after a release", then(alone, "sync"), proven, ""},
		{"after a release with two copies", then(func(f *fakeNode) { alone(f); f.set("min_copies", "2") }, "sync"),
			"wait for haobox_n2, commit", ""},
		{"two copies prove nothing", func(f *fakeNode) {
			f.info.SyncStandby = ""
			f.set("min_copies", "2")
			then(nothing, "sync")(f)
			f.watch("'SyncRep'", "proof").only(1)
		}, "proof, wait for haobox_n2, commit", ""},
		{"a look proves nothing", then(nothing, "followers"), proven, ""},
		{"the setting has stayed", shows("2|x|f|on|on"), "commit", ""},
		{"the setting was empty", shows("2||f|on|on"), proven, ""},
		{"the setting was altered", shows("2|x|t|on|on"), proven, ""},
	}
	for i, s := range stories {
		stories[i].prepare = func(f *fakeNode) {
			s.prepare(f)
			usualAnswers(f)
		}
	}
	play(t, "sync", newPrimaryOfN2, nil, stories)
}

// Each step is the result of the survey, a pause, and what the primary then reports.
func TestFollowers(t *testing.T) {
	t.Parallel()
	const all, behind, further = "t|t|0/1108|0/1108", "t|t|0/10C8|0/1090", "t|t|0/10D0|0/1090"
	n2 := func(lag, backlog uint64) []resource.Follower {
		return []resource.Follower{{Node: "n2", Lag: lag, Backlog: backlog}}
	}
	caughtUp := followersReport{followers: n2(0, 0), position: "0/1108"}
	lagging := followersReport{followers: n2(64, 56), position: "0/10C8"}
	type step struct {
		sender string
		pause  time.Duration
		want   followersReport
	}
	for name, tc := range map[string]struct {
		chosen  string
		prepare func(*fakeNode)
		steps   []step
	}{
		"has all": {"n2", nothing, []step{{all, 0, caughtUp}, {all, time.Second, caughtUp}}},
		"stalls": {"n2", nothing, []step{
			{behind, 0, lagging}, {behind, stallLimit - 1, lagging}, {behind, 1, followersReport{position: "0/10C8"}},
			{further, 0, followersReport{followers: n2(56, 64), position: "0/10C8"}},
		}},
		"a failed look begins the count again": {"n2", nothing, []step{
			{behind, 0, lagging}, {"", time.Second, followersReport{events: "failed"}}, {behind, 0, lagging},
		}},
		"none is chosen": {"", nothing,
			[]step{{behind, 0, followersReport{followers: n2(64, 56), position: "0/1108"}}}},
		"the chosen is absent": {"n3", nothing,
			[]step{{all, 0, followersReport{followers: n2(0, 0), bypassed: true}}}},
		"it stops streaming": {"n2", nothing, []step{{"t|f|0/1108|0/1108", 0, followersReport{}}}},
		"no record is flushed": {"n2", nothing,
			[]step{{"t|t|0/1030|0/1030", 0, followersReport{followers: n2(216, 0)}}}},
		"commits do not wait": {"n2", func(f *fakeNode) { f.on("n.reset_val").say("1|x|f|off|on") },
			[]step{{all, 0, followersReport{position: "0/1108", bypassed: true}}}},
		"the WAL is read once": {"n2", func(f *fakeNode) {
			f.on(sendersMatch).after(1).do(func() { f.remove(fakeData + "/pg_wal") })
		}, []step{{all, 0, caughtUp}, {all, 0, caughtUp}}},
		"but again after an error": {"n2", func(f *fakeNode) {
			f.remove(fakeData + "/pg_wal")
			f.on(sendersMatch).after(1).do(func() { f.holds(f.wal) })
		}, []step{{all, 0, followersReport{followers: n2(0, 0)}}, {all, 0, caughtUp}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withFakeNode(t, func(f *fakeNode) {
				newPrimaryOfN2(f)
				f.info.SyncStandby, f.info.Sources = tc.chosen, []string{"n2=10.0.0.2"}
				tc.prepare(f)
				survey := f.on(sendersMatch)
				usualAnswers(f)
				for i, s := range tc.steps {
					time.Sleep(s.pause)
					f.step("", func() (_, _ string) {
						survey.say("1|0/1108|5|" + s.sender).fail(map[string]string{"": broken}[s.sender])
						return
					})
					if got := f.followers(); !reflect.DeepEqual(got, s.want) {
						t.Errorf("step %d: got %+v, want %+v", i, got, s.want)
					}
				}
			})
		})
	}
}

// followersReport is the result of the action followers.
type followersReport struct {
	events    string
	followers []resource.Follower
	// position is where the reported position ends, or "" if there is none.
	position string
	bypassed bool
}

// followers runs that action.
func (f *fakeNode) followers() followersReport {
	events := f.do("followers")
	report := followersReport{events: events, followers: f.report.Followers, bypassed: f.report.Bypassed}
	if at := f.report.Position; at != nil {
		report.position = lsn(at.End).String()
	}
	return report
}

// A new node must not wait for the next check.
func TestFollowers_AdmitsNodes(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		p := f.parts("followers")
		if _ = p.replication.reportFollowers(f.ctx); p.sql.cache.accessState.admission == nil {
			t.Error("no node is admitted")
		}
	})
}
