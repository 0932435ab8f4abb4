//go:build linux

package configapply

import (
	"errors"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestKeyFacts_Choose(t *testing.T) {
	t.Parallel()
	for facts, want := range map[keyFacts]keyChoice{
		{}:                                 undecided,
		{single: true}:                     useRecord,
		{retired: true}:                    useRecord,
		{record: answered}:                 useRecord,
		{file: answered}:                   useFile,
		{file: answered, record: answered}: useRecord,
		{file: answeredWithQuorum, record: answered}: useFile,
		{file: answered, retired: true}:              useRecord,
		{file: answeredWithQuorum, retired: true}:    useFile,
	} {
		if got := facts.choose(); got != want {
			t.Errorf("%+v: got %v, want %v", facts, got, want)
		}
	}
}

// A node without a record still knows from its last corosync.conf whether the cluster had a key.
func TestCheckKey_WithoutARecord(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>`+
		`<clusternode name="n1" nodeid="1"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	for _, hadKey := range []bool{true, false} {
		n := &Node{Env: platformtest.NewEnv(t).Env}
		text, _ := corosyncconf.Translate(conf, corosyncconf.Options{Local: "n1", HaveKey: hadKey})
		for end := range text {
			if !hadKey && corosyncconf.NeedsKey(text[:end], "c") {
				t.Fatalf("a file that is cut after %d bytes asks for a key", end)
			}
		}
		for _, last := range [][]byte{text, nil} { // A node that stays out has no corosync.conf at its next attempt.
			if err := n.write(corosyncconf.Path, last, 0o644); err != nil {
				t.Fatal(err)
			}
			err := (&preparation{operation: n.begin(Options{})}).checkKey(t.Context(), conf)
			if _, out := errors.AsType[*stayout.Reason](err); out != hadKey {
				t.Errorf("had a key: %v; got %v", hadKey, err)
			}
		}
	}
}
