package keystore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/platformtest"
)

func confOf(password string, nodes ...string) *config.Config {
	return config.Decode(must(config.Parse("", []byte(`<cluster name="c" config_version="1"><clusternodes>`+
		`<clusternode name="`+strings.Join(nodes, `"/><clusternode name="`)+`"/></clusternodes><fencedevices>`+
		`<fencedevice name="d" agent="fence_zvmip" passwd="`+password+`"/></fencedevices></cluster>`))))
}

func TestNewcomers(t *testing.T) {
	t.Parallel()
	s := Store{Env: platformtest.NewEnv(t).Env}
	setKey := func(text string) {
		must(0, s.SetKey(t.Context(), fmt.Appendf(nil, "%-256s", text), secrets.Origin{}))
	}
	expect := func(when string, conf *config.Config, want string) {
		t.Helper()
		if got := strings.Join(localnode.Newcomers(s.Env, conf), " "); got != want {
			t.Errorf("%s, %q may fetch the key, and not %q", when, got, want)
		}
	}
	two, three := confOf("hush", "n1", "n2"), confOf("hush", "n1", "n2", "n3")
	expect("without a key", three, "")
	setKey(localnode.FirstKeyPrefix + "a")
	must(0, s.NoteHolders(t.Context(), two, []string{"n1", "n2"}))
	expect("after a node was added", three, "n3")
	expect("with a named secret", confOf("secret:zvm", "n1", "n2", "n3"), "")
	must(0, s.NoteHolders(t.Context(), three, []string{"n1", "n3"}))
	must(0, s.NoteHolders(t.Context(), three, []string{"n1"}))
	expect("while former members are down", three, "")
	must(0, s.NoteHolders(t.Context(), two, []string{"n1"}))
	expect("when a name is used again", three, "n3")
	setKey("a person's")
	expect("after a change of the key", three, "")
	if entries := must(s.State(three)).Entries(); len(entries) != 1 {
		t.Errorf("the list of secrets has %v", entries)
	}
}

func TestNoteExposed(t *testing.T) {
	t.Parallel()
	s, conf := Store{Env: platformtest.NewEnv(t).Env}, confOf("hush", "n1")
	if s.NoteExposed(t.Context(), conf) {
		t.Error("a key that does not exist is to be replaced")
	}
	must(0, s.SetKey(t.Context(), fmt.Appendf(nil, "%256s", "old"), secrets.Origin{}))
	if localnode.KeyIsExposed(s.Env, conf) || !s.NoteExposed(t.Context(), conf) ||
		!localnode.KeyIsExposed(s.Env, conf) {
		t.Error("the note does not decide whether the key is exposed")
	}
	must(0, s.SetKey(t.Context(), fmt.Appendf(nil, "%256s", "new"), secrets.Origin{}))
	if localnode.KeyIsExposed(s.Env, conf) {
		t.Error("the new key counts as exposed")
	}
}
