//go:build linux

package channel

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// keyed is a machine with this key for corosync, or without one if key is "".
func keyed(t *testing.T, key string, mode fs.FileMode) platform.Env {
	t.Helper()
	env := platformtest.NewEnv(t).Env
	if key != "" {
		err := errors.Join(env.FS.MkdirAll("/etc/corosync", 0o755),
			env.FS.WriteFile(corosyncconf.KeyPath, []byte(key), mode))
		if err != nil {
			t.Fatal(err)
		}
	}
	return env
}

// fiveNodes is the cluster c, with a fence device if there is a password.
func fiveNodes(t *testing.T, password string) *config.Config {
	t.Helper()
	text := `<cluster name="c" config_version="1"><clusternodes>`
	for id := 1; id <= 5; id++ {
		text += fmt.Sprintf(`<clusternode name="n%d" nodeid="%d"/>`, id, id)
	}
	text += `</clusternodes><fencedevices><fencedevice name="d" passwd="` + password + `"/></fencedevices></cluster>`
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

// bus is an embedded engine on which fenced of n2 serves the topic "echo".
type bus struct {
	t     *testing.T
	cfg   engine.LocalConfig
	calls atomic.Int64
}

func newBus(t *testing.T, env platform.Env, conf *config.Config) *bus {
	b := &bus{t: t, cfg: engine.LocalConfig{Dir: platformtest.ShortDir(t)}}
	for _, n := range conf.Nodes {
		b.cfg.Nodes = append(b.cfg.Nodes, engine.LocalNode{Node: cluster.Node{ID: cluster.NodeID(n.ID), Name: n.Name}})
	}
	b.serve(2, env, conf)
	return b
}

func (b *bus) open(id cluster.NodeID) cluster.Engine {
	b.t.Helper()
	c := b.cfg
	c.Node = id
	e, err := engine.OpenLocal(b.t.Context(), c)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { e.Close() })
	return e
}

// serve returns when the node is in the group.
func (b *bus) serve(id cluster.NodeID, env platform.Env, conf *config.Config) {
	b.t.Helper()
	stop, err := Serve(env, b.open(id), func() *config.Config { return conf }, map[string]Handler{
		"echo": func(_ context.Context, from string, payload []byte) ([]byte, error) {
			b.calls.Add(1)
			return append([]byte(from+" said "), payload...), nil
		}})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(stop)
	g, err := JoinGroup(b.t.Context(), b.open(id), Group)
	if err != nil {
		b.t.Fatal(err)
	}
	for seen := false; !seen; {
		v, _ := (<-g.events).(cluster.View)
		for _, m := range v.Members {
			seen = seen || m.Node == id && m != g.Self()
		}
	}
	g.Close()
}

func TestTell(t *testing.T) {
	t.Parallel()
	env, conf := keyed(t, strings.Repeat("k", 256), 0o400), fiveNodes(t, "")
	b := newBus(t, env, conf)
	b.serve(3, keyed(t, strings.Repeat("x", 256), 0o400), conf)
	b.open(4)
	e := b.open(1)
	long := bytes.Repeat([]byte{0, 1}, 1<<19) // more than one fragment of corosync
	got, err := Tell(t.Context(), env, e, conf, "echo", long)
	if err != nil || len(got) != 4 {
		t.Fatalf("%d replies, %v", len(got), err)
	}
	for i, want := range []error{nil, ErrOtherSecret, ErrNoAnswer, ErrNotMember} {
		if r := got[i]; r.Node != fmt.Sprint("n", i+2) || !errors.Is(r.Err, want) {
			t.Errorf("node %s: %v, want %v", r.Node, r.Err, want)
		}
	}
	if !bytes.Equal(got[0].Data, append([]byte("n1 said "), long...)) || b.calls.Load() != 1 {
		t.Errorf("a reply of %d bytes after %d calls", len(got[0].Data), b.calls.Load())
	}
	got, err = TellSome(t.Context(), env, e, conf, "new", nil, func(node string) bool { return node == "n2" })
	if err != nil || len(got) != 1 || !strings.Contains(fmt.Sprint(got[0].Err), `does not know the request "new"`) {
		t.Errorf("an unknown topic: %v, %v", got, err)
	}
	if _, err := Tell(t.Context(), env, e, conf, "echo", make([]byte, MaxPayload+1)); err == nil {
		t.Error("a payload beyond the limit was sent")
	}
	if room := maxEnvelope -
		base64.StdEncoding.EncodedLen(MaxPayload); room < 64<<10 || maxEnvelope > cluster.MaxMessage {
		t.Errorf("an envelope of %d bytes has room for %d beside the payload", maxEnvelope, room)
	}
}

// TestTell_Stranger: who has only the key that is made from the cluster's name can join
// the group, but can neither read, forge nor repeat what members tell each other.
func TestTell_Stranger(t *testing.T) {
	t.Parallel()
	env, conf := keyed(t, "", 0), fiveNodes(t, "S3CRET")
	b := newBus(t, env, conf)
	g, err := JoinGroup(t.Context(), b.open(1), Group) // with the id of the node that asks
	if err != nil {
		t.Fatal(err)
	}
	<-g.events // the first view
	const text = "for members only"
	got, err := Tell(t.Context(), env, b.open(1), conf, "echo", []byte(text))
	if err != nil || string(got[0].Data) != "n1 said "+text {
		t.Fatalf("%v, %v", got, err)
	}
	// record returns the envelopes up to the next reply.
	record := func() (all []envelope) {
		for len(all) == 0 || all[len(all)-1].Kind != kindReply {
			if ev, is := (<-g.events).(cluster.Message); is {
				m, _ := decodeEnvelope(ev.Payload)
				all = append(all, m)
			}
		}
		return all
	}
	for _, m := range record() {
		if bytes.Contains(m.Body, []byte(text)) {
			t.Errorf("the stranger reads %q", m.Body)
		}
		if m.Kind == kindHello || m.Kind == kindRequest {
			if err := g.Send(m.bytes()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if again := record(); again[len(again)-1].Body != nil {
		t.Error("a request that was played again got a reply")
	}
	got, err = Tell(t.Context(), env, b.open(1), fiveNodes(t, "guess"), "echo", nil)
	if err != nil || !errors.Is(got[0].Err, ErrOtherSecret) {
		t.Errorf("with a wrong password: %v, %v", got, err)
	}
	if n := b.calls.Load(); n != 1 {
		t.Errorf("the node has obeyed %d requests, want 1", n)
	}
}

func TestHasSecret(t *testing.T) {
	t.Parallel()
	conf, random := fiveNodes(t, ""), strings.Repeat("k", 256)
	for name, env := range map[string]platform.Env{
		"no key":                 keyed(t, "", 0),
		"the public key":         keyed(t, corosyncconf.PublicKey("c"), 0o400),
		"a key that others read": keyed(t, random, 0o444),
		"a short key":            keyed(t, "k", 0o400),
	} {
		if _, err := Tell(t.Context(), env, nil, conf, "echo",
			nil); localnode.HasSecret(env, conf) || !errors.Is(err, localnode.ErrNoSecret) {
			t.Errorf("%s counts as a secret: %v", name, err)
		}
	}
}

// FuzzEnvelope: what others send into the group of the channel.
func FuzzEnvelope(f *testing.F) {
	f.Add(envelope{Kind: kindRequest, Asker: make([]byte, publicKeySize), Keys: map[cluster.NodeID][]byte{2: {1}},
		Body: []byte("a\x00b")}.bytes())
	f.Add([]byte(`{"kind":-1,"asker":""}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, ok := decodeEnvelope(b)
		if !ok {
			return
		}
		head, payload := unpack(m.Body)
		if again, rest := unpack(pack(head, payload)); again != head || !bytes.Equal(rest, payload) {
			t.Errorf("%q becomes %q and %q", m.Body, again, rest)
		}
	})
}
