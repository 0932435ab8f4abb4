package preflight

import (
	"context"
	"crypto/cipher"
	"errors"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

func cipherWithKey(t *testing.T, letter string) Cipher {
	env := platformtest.NewEnv(t).Env
	if err := errors.Join(env.FS.MkdirAll(path.Dir(corosyncconf.KeyPath), 0o700),
		env.FS.WriteFile(corosyncconf.KeyPath, []byte(strings.Repeat(letter, 256)), 0o400)); err != nil {
		t.Fatal(err)
	}
	return func() (cipher.AEAD, error) { return channel.Cipher(env, confWith(t, ""), "preflight") }
}

// tryChange returns the problems of a change to a service that runs on n2. The nodes have the key "a". With the key
// "", nobody has one.
func tryChange(t *testing.T, old, now, askersKey string) string {
	ask := func(ctx context.Context, q Question) (map[string][]api.Finding, error) {
		answers := map[string][]api.Finding{"n1": nil, "n2": nil}
		if strings.Contains(string(q.HealthChecks), "service:s") {
			t.Error("the checks travel in the clear")
		}
		for name := range answers {
			n := watchedNode(t, "", machine{})
			n.Name, n.Env.Runner, n.Cipher = name, host.Env().Runner, cipherWithKey(t, "a")
			if askersKey == "" {
				n.Cipher = cipherWithKey(t, "")
			}
			n.Authentic = func([]byte) bool { return askersKey != "" }
			n.Mask = strings.NewReplacer("sesame", "***").Replace
			n.Started = map[string]bool{"service:s": name == "n2"}
			if q.HealthChecks != nil {
				answers[name] = n.Answer(ctx, q)
			}
		}
		return answers, nil
	}
	got, err := Change{
		Old: confWith(t, `<service name="s">`+old+`</service>`), Rules: resource.Builtin(),
		New: confWith(t, `<service name="s">`+now+`</service>`), Cipher: cipherWithKey(t, askersKey),
	}.Run(t.Context(), api.PreflightRequest{}, ask)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(got.Problems, "\n")
}

func TestChange_HealthCheck(t *testing.T) {
	t.Parallel()
	const failing = `<healthcheck command="echo down; false"`
	for name, c := range map[string]struct{ old, now, want string }{
		"passes":        {now: `<healthcheck command="exit 0"/>`},
		"passes later":  {now: `<healthcheck command="! mkdir ` + t.TempDir() + `/once"/>`},
		"fails":         {now: failing + `/>`, want: `fails on n2: the command exited with status 1`},
		"one node":      {now: `<healthcheck url="tcp://n2:1"/><ip address="10.0.0.6"/>`, want: "would ask n2"},
		"new resources": {now: failing + `/><ip address="10.0.0.6"/>`},
		"more patient":  {old: failing + `/>`, now: failing + ` timeout="9" threshold="9"/>`},
		"removed":       {old: failing + `/>`},
		"no program":    {now: `<healthcheck command="no-such a"/>`, want: "on n1, n2: the program no-such is"},
		"no CA":         {now: `<healthcheck url="https://" ca="/ca"/>`, want: "on n1, n2: cannot read the CA file"},
		"on its disk":   {now: `<healthcheck command="/m/x"/><fs name="f" device="/dev/a" mountpoint="/m"/>`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := tryChange(t, c.old, c.now, "a"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestChange_HealthCheckOfAStranger(t *testing.T) {
	t.Parallel()
	file := t.TempDir() + "/ran"
	got := tryChange(t, "", `<healthcheck command="touch `+file+`"/>`, "b")
	if _, err := os.Stat(file); err == nil || !strings.Contains(got, "its key") {
		t.Errorf("the command has run, or the answer is wrong: %q", got)
	}
}

func TestChange_HealthCheckWithoutAKey(t *testing.T) {
	t.Parallel()
	file := t.TempDir() + "/ran"
	got := tryChange(t, "", `<healthcheck command="touch `+file+`"/>`, "")
	if _, err := os.Stat(file); err == nil || got != "" {
		t.Errorf("the command has run, or the change is refused: %q", got)
	}
}

func TestChange_HealthCheckAnswer(t *testing.T) {
	t.Parallel()
	got := tryChange(t, "", `<healthcheck command="echo open sesame; false"/>`, "a")
	if !strings.HasSuffix(got, `"open ***"`) || !strings.HasSuffix(api.WithoutAnswers(got+"\nx"), "at fault\nx") {
		t.Errorf("got %q, want a masked answer that can be withheld", got)
	}
}

func TestWatch_HealthCheck(t *testing.T) {
	t.Parallel()
	n := watchedNode(t, `<service name="s"><healthcheck command="/usr/bin/no-such"/></service>`, machine{})
	got := NewWatch(n).Check(t.Context(), []string{"service:s"}, nil)
	if len(got) != 1 || !strings.Contains(got[0].Text, "/usr/bin/no-such is missing") {
		t.Errorf("got %v", got)
	}
}
