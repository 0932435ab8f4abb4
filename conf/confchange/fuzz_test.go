package confchange_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/configtest"
	"github.com/haobox/haobox/conf/corosyncconf"
)

const fuzzed = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1"><fence><method name="m"><device name="d"/></method></fence></clusternode>
<clusternode name="n2" nodeid="2" address="10.0.0.2"/><clusternode name="n3" nodeid="3" address="10.0.0.3"/>
</clusternodes><fencedevices><fencedevice name="d" agent="/bin/true"/></fencedevices><rm><failoverdomains>
<failoverdomain name="d"><failoverdomainnode name="n2"/></failoverdomain></failoverdomains>
<service name="a"/><service name="b" domain="d"/></rm></cluster>`

// resolve is a name service that knows only n1.
func resolve([]string) map[string][]netip.Addr {
	return map[string][]netip.Addr{"n1": {netip.MustParseAddr("10.0.0.1")}}
}

// identityOf returns what a corosync has that was started with a file. ok is false if it would not start.
func identityOf(conf *config.Config, detached []int) (id corosyncconf.Identity, ok bool) {
	text, notes := corosyncconf.Translate(conf, corosyncconf.Options{Detached: detached})
	fatal := slices.ContainsFunc(notes, func(n corosyncconf.Note) bool { return n.Fatal })
	return corosyncconf.IdentityOf(text), !fatal
}

// liveCluster returns what a node learns from a corosync that runs old. The bits of down are the nodes that are off.
func liveCluster(old, next *config.Config, id corosyncconf.Identity, down byte) confchange.Cluster {
	live := confchange.Cluster{Needed: old.Quorum(0), DiskAlive: old.Quorumd != nil, Systemd: true}
	votes := old.DeviceVotes()
	for i, n := range id.Nodes {
		id.Nodes[i].Member = i == 0 || down>>i&1 == 0
		if id.Nodes[i].Member {
			live.Members, votes = append(live.Members, n.ID), votes+old.NodeByID(n.ID).Votes
		}
		now := corosyncconf.RingNames(next.NodeByID(n.ID))
		for ring := range min(len(n.Links), len(now)) {
			if n.Links[ring] != now[ring] {
				live.Moves = append(live.Moves, confchange.Move{ID: n.ID, Ring: ring, To: now[ring]})
			}
		}
	}
	live.Quorate, live.Corosync = votes >= live.Needed, corosyncconf.Compare(id, next, resolve)
	return live
}

// FuzzCompare edits a file, runs it, and edits it again. Any second file gets a verdict. A valid one that is accepted
// keeps each member as it is, and takes corosync only through reloads that it accepts.
func FuzzCompare(f *testing.F) {
	for kind := range byte(configtest.FitVotes + 1) {
		for what := range byte(40) {
			f.Add([]byte{configtest.AddRing, 0, 0, 1}[:what%2*4], []byte{kind, what, 2, what / 2}, what%3*2)
			if kind > configtest.RemoveElement && what == 5 {
				break
			}
		}
	}
	f.Fuzz(func(t *testing.T, first, second []byte, down byte) {
		doc, err := config.Parse("cluster.conf", []byte(fuzzed))
		if err != nil {
			t.Fatal(err)
		}
		configtest.Edit(doc, first[:min(len(first), 8*configtest.EditSize)])
		old := config.Decode(doc.Clone())
		id, runs := identityOf(old, nil)
		if !runs || !config.Validate(old.Doc, config.Options{}).Valid() {
			return
		}
		configtest.Edit(doc, second[:min(len(second), 8*configtest.EditSize)])
		config.Bump(doc)
		next := config.Decode(doc)
		live := liveCluster(old, next, id, down)
		plan := confchange.Compare(old, next, live)
		confchange.Diff(old.Doc, doc)
		after, runs := identityOf(next, nil)
		if plan.Err() == nil && config.Validate(doc, config.Options{}).Valid() && runs {
			checkAccepted(t, old, next, live, plan)
			if left := corosyncconf.Compare(after, next, resolve); left != nil {
				t.Errorf("no daemon would work with the new corosync.conf: %v", left)
			}
		}
		if t.Failed() {
			t.Logf("%s\n%s", old.Doc.Bytes(), doc.Bytes())
		}
	})
}

func checkAccepted(t *testing.T, old, next *config.Config, live confchange.Cluster, plan confchange.Plan) {
	t.Helper()
	for _, id := range live.Members {
		was, now := old.NodeByID(id), next.NodeByID(id)
		if now == nil || now.Name != was.Name || !strings.EqualFold(now.Host(), was.Host()) {
			t.Errorf("member %s changes", was.Name)
		}
	}
	var moved []int
	for _, m := range live.Moves {
		moved = append(moved, m.ID)
	}
	if slices.Contains(plan.Steps, confchange.Detach) != (moved != nil) {
		t.Errorf("the nodes %v move, and the steps are %v", moved, plan.Steps)
	}
	between, _ := identityOf(next, moved)
	ids := map[int]bool{}
	for _, n := range between.Nodes {
		ids[n.ID] = true
	}
	if len(ids) != len(next.Nodes) || slices.ContainsFunc(moved, func(id int) bool { return ids[id] }) {
		t.Errorf("while %v are detached, corosync has %v", moved, between.Nodes)
	}
}
