package service

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
)

func TestEditSettings(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, old string
		words     []string
		want      string
	}{
		{"a new one goes last", "a=1", []string{"Work_Mem=64MB"}, "a=1 work_mem=64MB"},
		{"one changes in place, and one goes", "a=1 b=2 c=3", []string{"a=4", "b=", "gone="}, "a=4 c=3"},
		{"blanks and quotes", "", []string{"a=it's %m ", "b='x y'", "c=''"}, "a='it''s %m ' b='x y' c=''"},
		{"a value is no second setting", "", []string{"a=1 port=2"}, "a='1 port=2'"},
		{"a name is no second setting", "", []string{"a b=2"}, "error: cannot read"},
		{"no value", "", []string{"work_mem"}, "error: cannot read"},
		{"a second line", "", []string{"a=1\nport=2"}, "error: control character"},
		{"the cluster's", "", []string{"recovery_target_time=now"}, "error: managed by the cluster"},
		{"the node's", "", []string{"include=/tmp/x"}, "error: is specific to each node"},
		{"a forced one can go", "port=1", []string{"port="}, ""},
		{"an editor's mistake", "a=1 b", []string{"c=1"}, "error: config edit"},
	} {
		got, err := editSettings(tc.old, tc.words)
		wantEdit(t, tc.name, got, err, tc.want)
	}
}

// A setting that counts as a secret would keep the nodes from trying any change.
func TestSettings_PasswordEncryptionIsNoSecret(t *testing.T) {
	t.Parallel()
	const text = "password_encryption=scram-sha-256"
	if got := config.RedactValue("postgres", "settings", text); got != text {
		t.Errorf("got %q", got)
	}
}

func TestEditRules(t *testing.T) {
	t.Parallel()
	const a, b = "host a a all reject", `host "b;  b" b all trust`
	for _, tc := range []struct {
		name, old   string
		add, remove []string
		want        string
	}{
		{"a line is there once", a, []string{b, "host\ta  a all reject"}, nil, a + "; " + b},
		{"a line moves to the end", a + ";" + b, []string{a}, []string{a}, b + "; " + a},
		{"no such line", a, nil, []string{b}, "error: has no line"},
		{"no rule", "", []string{"# END"}, nil, "error: must begin with"},
		{"an open quote", "", []string{`host "a`}, nil, "error: lacks a closing"},
		{"a continuation", "", []string{a + `\`}, nil, "error: continues"},
	} {
		got, err := editRules(tc.old, tc.add, tc.remove)
		wantEdit(t, tc.name, got, err, tc.want)
	}
}

func wantEdit(t *testing.T, name, got string, err error, want string) {
	t.Helper()
	why, fails := strings.CutPrefix(want, "error: ")
	if fails != (err != nil) || fails && !strings.Contains(err.Error(), why) || !fails && got != want {
		t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
	}
}
