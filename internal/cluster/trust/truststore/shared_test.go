package truststore

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestSync_ClientsOfRemovedNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		change  func(*node, *Holding)
		trusted bool
	}{
		"the node has left":        {func(*node, *Holding) {}, false},
		"it is still there":        {func(n *node, h *Holding) { h.Node = n.conf().Nodes[0].Name }, true},
		"it has a new name":        {func(n *node, h *Holding) { h.NodeID = n.conf().Nodes[0].ID }, true},
		"our file is older":        {func(_ *node, h *Holding) { h.Version = 1000 }, true},
		"it is in another cluster": {func(_ *node, h *Holding) { h.Cluster = "other" }, true},
		"its removal keeps the client": {func(n *node, h *Holding) {
			e := trust.OfNode(h.Node, nil, h.ID)
			e.Cluster = h.Cluster
			n.end(e)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(t *testing.T, n *node) {
				var r secrets.Record
				by := secrets.Origin{Time: time.Now()}
				h := Holding{ID: trust.ID(luci.Leaf.Raw), Cluster: n.conf().Name, Node: "gone", NodeID: 99}
				tt.change(n, &h)
				h.Record(&r, by)
				check(t, n.Clients.Sync(&r, n.conf(), by))
				n.knows("after the change", luci, tt.trusted)

				other := &Clients{FS: platformtest.NewEnv(t).Env.FS}
				check(t, other.Sync(&r, n.conf(), by))
				if _, err := other.FS.Stat(revocationPrefix + h.ID); (err != nil) != tt.trusted {
					t.Errorf("the revocation on a node that gets the record: %v", err)
				}

				check(t, n.Clients.Grant(luci.Leaf.Raw, time.Now()))
				check(t, n.Clients.Sync(&r, n.conf(), by))
				n.knows("trusted again", luci, true)
			})
		})
	}
}

func TestLuciDir(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	check(t, env.FS.MkdirAll("/etc/sysconfig", 0o700))
	for text, want := range map[string]string{
		"export LUCIOPTS='--state=/srv'\r\n":        "/srv",
		"LUCIOPTS=\"-d \\\n  --state /srv\"":        "/srv",
		"TOP=/srv\nLUCIOPTS=\"--state $TOP/l\"":     "/srv/l",
		"LUCIOPTS=-d # formerly --state /srv":       LuciDefaultDir,
		"LUCIOPTS='--state /srv'\nLUCIOPTS=--debug": LuciDefaultDir,
	} {
		check(t, env.FS.WriteFile(luciOptions, []byte(text), 0o600))
		if got := LuciDir(env.FS); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestWipeLuci_KeepsTheRest(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	stays := map[string]bool{
		"clusters/c.json": false, "versions/c.d/1.json": false,
		"clusters/other.json": true, "versions/other.d/1.json": true, "users/ann.json": true,
		"certs/privkey.pem": true,
	}
	for _, dir := range []string{"/etc/sysconfig", "/srv/clusters", "/srv/versions/c.d", "/srv/versions/other.d",
		"/srv/users", "/srv/certs"} {
		check(t, env.FS.MkdirAll(dir, 0o700))
	}
	check(t, env.FS.WriteFile(luciOptions, []byte(`LUCIOPTS="--state /srv"`), 0o600))
	for file := range stays {
		check(t, env.FS.WriteFile("/srv/"+file, nil, 0o600))
	}
	_, err := WipeLuci(t.Context(), env.Env, "c", "")
	check(t, err)
	for file, want := range stays {
		if _, err := env.FS.Stat("/srv/" + file); (err == nil) != want {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// TestRecordClients: each change of trust has one line in the history.
func TestRecordClients(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		var r secrets.Record
		id, conf := trust.ID(luci.Leaf.Raw), n.conf()
		check(t, n.env.FS.Remove(authorityFile)) // With an authority, a client has a second ID.
		after := func(survey trust.Report, want string) {
			t.Helper()
			r.History = nil
			by := secrets.Origin{Time: time.Now()}
			check(t, n.Clients.Sync(&r, conf, by))
			RecordClients(&r, conf, survey, by)
			if len(r.History) != min(len(want), 1) || want != "" && !strings.Contains(r.History[0].Text, want) {
				t.Errorf("the history has %v, want %q", r.History, want)
			}
		}
		trusted := trust.Report{Records: trust.Records{Trusts: []trust.Trust{{ID: id, Kind: trust.Client}}}}
		after(trusted, "trusted the client "+trust.Short(id))
		after(trusted, "")
		after(trust.Report{Missed: []trust.Missed{{Node: "n2"}}}, "")
		after(trust.Report{}, "no longer trusted on any node")
		after(trusted, "trusted the client")
		n.end(trust.Revocation{ID: id, Cluster: conf.Name})
		after(trust.Report{}, "revoked "+trust.Short(id))
		after(trust.Report{}, "")
	})
}
