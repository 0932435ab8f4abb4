package agents

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/rapidtest"
)

// probe is an agent whose status is what the test says.
func probe(err error, stopped int) *Agent {
	return &Agent{Type: "script", StoppedCode: stopped,
		Start: func(context.Context, *Call) error { return nil }, Stop: func(context.Context, *Call) error {
			return nil
		},
		Status: func(context.Context, *Call) error { return err }}
}

func TestMain_Statuses(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		err     error
		stopped int
		args    string
		vars    map[string]string
		want    int
	}{
		{"success", nil, 0, "script.sh status", nil, 0},
		{"a plain error is generic", errors.New("x"), 0, "script.sh status", nil, 1},
		{"a code goes through", Fail(5, "x"), 0, "script.sh status", nil, 5},
		{"stopped for rgmanager", Fail(7, "x"), 0, "script.sh status", nil, 7},
		{"stopped for rgmanager where the old agent says 1", Fail(7, "x"), 1, "script.sh status", nil, 1},
		{"stopped for Pacemaker whatever the old agent says", Fail(7, "x"), 1, "script monitor", nil, 7},
		{"a surplus word", nil, 0, "script.sh stop web", nil, 2},
		{"a surplus word for Pacemaker", nil, 0, "script meta-data web", nil, 2},
		{"an unknown word", nil, 0, "script.sh dance", nil, 3},
		{"no word for rgmanager", nil, 0, "script.sh", nil, 3},
		{"no word for Pacemaker", nil, 0, "script", nil, 2},
		{"a check level that is not a number", nil, 0, "script.sh status",
			map[string]string{"OCF_CHECK_LEVEL": "deep"}, 2},
		{"a timeout out of range", nil, 0, "script monitor",
			map[string]string{"OCF_RESKEY_CRM_meta_timeout": "99999999999"}, 2},
		{"a required parameter is missing", nil, 0, "script.sh start", map[string]string{"OCF_RESKEY_file": ""}, 2},
		{"a required parameter is missing for Pacemaker", nil, 0, "script start",
			map[string]string{"OCF_RESKEY_file": ""}, 6},
		{"stop goes on without it", nil, 0, "script.sh stop", map[string]string{"OCF_RESKEY_file": ""}, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			env.Vars["OCF_RESKEY_file"] = "/etc/init.d/x"
			for k, v := range tc.vars {
				env.Vars[k] = v
			}
			if got := probe(tc.err, tc.stopped).Main(t.Context(), env.Env, strings.Fields(tc.args)); got != tc.want {
				t.Errorf("%s: %d, want %d\n%s%s", tc.args, got, tc.want, env.Stdout, env.Stderr)
			}
		})
	}
}

func TestNewCall_ReadsTheEnvironment(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Vars = map[string]string{
		"OCF_RESKEY_name": "web", "OCF_RESKEY_file": "/x", "OCF_RESKEY_stranger": "no",
		"OCF_RESOURCE_INSTANCE": "script:web", "OCF_CHECK_LEVEL": "10",
		"OCF_RESKEY_RGMANAGER_meta_refcnt": "2", "OCF_RESKEY_RGMANAGER_meta_timeout": "30",
	}
	c, err := probe(nil, 0).NewCall(env.Env, RGManager, "status")
	if err != nil {
		t.Fatal(err)
	}
	if want := []Param{{"name", "web"}, {"file", "/x"}}; !cmp.Equal(want, c.Params) {
		t.Errorf("parameters (-want +got):\n%s", cmp.Diff(want, c.Params))
	}
	if c.Name != "web" || c.Instance() != "script:web" || c.Depth != 10 || c.Others != 2 ||
		c.Timeout != 30*time.Second {
		t.Errorf("got %+v", c)
	}
	env.Vars["OCF_RESOURCE_INSTANCE"] = "p_web"
	env.Vars["OCF_RESKEY_name"] = ""
	env.Vars["OCF_RESKEY_CRM_meta_timeout"] = "20000"
	if c, err = probe(nil, 0).NewCall(env.Env, OCF, "monitor"); err != nil {
		t.Fatal(err)
	}
	if c.Name != "p_web" || c.Param("name") != "p_web" || c.Timeout != 20*time.Second || !c.IsProbe() {
		t.Errorf("got %+v", c)
	}
}

func TestLog_Dialects(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name           string
		d              Dialect
		parent         bool
		out, err, text string
	}{
		{"rgmanager", RGManager, false, "<warning> a b\n", "", `level=WARN msg="[ip] a b" applet=rgmanager`},
		{"rgmanager's own daemon reads the output", RGManager, true, "<warning> a b\n", "", ""},
		{"Pacemaker", OCF, false, "", "WARNING: ip(vip): a b\n", `level=WARN msg="a b" applet=ip(vip)`},
		{"in process", InProcess, false, "", "", `level=WARN msg="[ip] a b" applet=rgmanager`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			if tc.parent {
				env.Vars[LogVariable] = "parent"
			}
			c := &Call{Env: env.Env, Dialect: tc.d, Type: "ip", Name: "vip"}
			c.Warnf("a\n%s", "b")
			if env.Stdout.String() != tc.out || env.Stderr.String() != tc.err {
				t.Errorf("stdout %q, stderr %q", env.Stdout, env.Stderr)
			}
			if log := env.Log.String(); !strings.Contains(log, tc.text) || tc.text == "" && log != "" {
				t.Errorf("log %q", log)
			}
		})
	}
}

// TestBudget: only Pacemaker's timeout is a limit.
func TestBudget(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		dialect       Dialect
		timeout, want time.Duration
	}{
		{"no timeout", OCF, 0, time.Minute},
		{"a short hint", RGManager, 5 * time.Second, time.Minute},
		{"a short hint inside rgmanager", InProcess, 5 * time.Second, time.Minute},
		{"a long hint", RGManager, time.Hour, time.Hour},
		{"a limit", OCF, 30 * time.Second, 28 * time.Second},
	} {
		if got := (&Call{Dialect: tc.dialect, Timeout: tc.timeout}).Budget(time.Minute); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestSplitWords(t *testing.T) {
	t.Parallel()
	for in, want := range map[string][]string{
		"": nil, "  ": nil, "a b": {"a", "b"}, " a\t'b c' ": {"a", "b c"}, `"a \"b" c\ d`: {`a "b`, "c d"}, `''`: {""},
		`'$(x)' "$y" ` + "`z`": {"$(x)", "$y", "`z`"}, `a"b"'c'`: {"abc"}, `"\n"`: {`\n`},
	} {
		if got, err := SplitWords(in); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %q, %v; want %q", in, got, err, want)
		}
	}
	for _, in := range []string{`"`, `'a`, `a\`} {
		if got, err := SplitWords(in); err == nil {
			t.Errorf("%q: %q and no error", in, got)
		}
	}
	rapidtest.Check(t, func(t *rapid.T) {
		want := rapid.SliceOf(rapid.String()).Draw(t, "words")
		text := ""
		for _, w := range want {
			text += " '" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
		if got, err := SplitWords(text); err != nil || !slices.Equal(got, want) && len(want) > 0 {
			t.Fatalf("%q: %q, %v", text, got, err)
		}
	})
}

func TestCheckName(t *testing.T) {
	t.Parallel()
	for name, ok := range map[string]bool{
		"web": true, "ZHA-WEB": true, "a b": true, "a;b": true, "web:0": true, "w\u00e9b": true,
		"": false, "../x": false, "a/b": false, `a"b`: false, "a'b": false, `a\b`: false, "a%b": false, "${x}": false,
		"a\nb": false, "a\x00b": false, "a\xffb": false, strings.Repeat("x", 201): false,
	} {
		err := CheckName(&Call{Type: "apache", Name: name})
		if (err == nil) != ok {
			t.Errorf("name %q: %v", name, err)
		}
	}
}
