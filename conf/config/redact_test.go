package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestRedactor: secrets of a configuration are found by their values, others by what
// stands before them. What only looks like one stays.
func TestRedactor(t *testing.T) {
	t.Parallel()
	doc, err := Parse("cluster.conf", []byte(`<!-- root: HUSH0 --><cluster name="z"><!-- the old one was HUSH1 -->
<totem token="21000"/>
<fencedevices>
<fencedevice name="f" agent="fence_x" ipaddr="10.0.0.1" login="HA" passwd="HUSH2&amp;&quot;x" pin="HUSH3x" mode="yes"
extra="on" password_file="/etc/pw"/>
<fencedevice name="g" agent="fence_x" passwd="abc" passwd_script="cat /etc/x"/></fencedevices>
<rm><service name="s"><netfs name="n" options="username=u,password=HUSH4,credentials=/etc/cifs,uid=0"/></service></rm>
</cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	r := NewRedactor()
	var to SecretSources
	r.LearnConfig(doc, &to)
	if diff := cmp.Diff(SecretSources{[]string{"/etc/pw", "/etc/cifs"}, []string{"cat /etc/x"}}, to); diff != "" {
		t.Errorf("other places of secrets (-want +got):\n%s", diff)
	}
	r.LearnFile("username=u\npassword=HUSH5\n")
	r.LearnFile("HUSH=6\n")
	r.LearnFile("ssl=0\n")
	if text := r.Text(WithoutSecrets(doc)); strings.Contains(text, "HUSH") ||
		!strings.Contains(text, `token="21000"`) || !strings.Contains(text, `ipaddr="10.0.0.1" login="HA"`) {
		t.Errorf("the configuration became:\n%s", text)
	}
	for text, want := range map[string]string{
		`login as HA with HUSH2&"x failed`:              "login as HA with *** failed",
		"hush3X in small letters, Hush4 and HUSH5":      "*** in small letters, *** and ***",
		`{"args":["HUSH2\u0026\"x"]}`:                   `{"args":["***"]}`,
		"GET /?p=HUSH2%26%22x HTTP":                     "GET /?p=*** HTTP",
		"HUSH=6":                                        "***",
		"abc stands alone, abcdef does not":             "*** stands alone, abcdef does not",
		"ssl=0 mode=yes extra is on":                    "ssl=0 mode=yes extra is on",
		"password: OTHER":                               "password: ***",
		`{"passwd":"OTHER","user":"u"}`:                 `{"passwd":"***","user":"u"}`,
		`msg="{\"passwd\":\"OTHER\"}" x=1`:              `msg="{\"passwd\":\"***\"}" x=1`,
		"api-key = OTHER; MYSQL_PWD=OTHER":              "api-key = ***; MYSQL_PWD=***",
		"--db-password 'OTHER ONE' --force":             "--db-password '***' --force",
		"https://u:OTHER@host/x http://host:80/a@b":     "https://u:***@host/x http://host:80/a@b",
		"Authorization: Basic T1RIRVI=":                 "Authorization: Basic ***",
		"    key: T1RIRVI=":                             "    key: ***",
		"sh -c fence_ipmilan -a h -l u -p OTHER -o off": "sh -c fence_ipmilan -a h -l u -p *** -o off",
		"mysql -uroot -pOTHER db":                       "mysql -uroot -p*** db",
		"    token: 21000\n    token_coefficient: 0":    "    token: 21000\n    token_coefficient: 0",
		"the password is wrong; passwd_file=/etc/pw":    "the password is wrong; passwd_file=/etc/pw",
		"token=OTHER":                                   "token=***",
		"a\n-----BEGIN RSA PRIVATE KEY-----\nOTHER\n-----END RSA PRIVATE KEY-----\nb": "a\n***\nb",
	} {
		if got := r.Text(text); got != want {
			t.Errorf("%q became\n%q, want\n%q", text, got, want)
		}
	}
}

func TestLoadRedactor_ReadError(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	if _, err := LoadRedactor(files); err != nil {
		t.Errorf("without files: %v", err)
	}
	if err := files.MkdirAll(Path, 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadRedactor(files); err == nil {
		t.Error("a cluster.conf that cannot be read counts as one without secrets")
	}
}

func TestRedactor_FilesFromAnEditor(t *testing.T) {
	t.Parallel()
	broken := func(r *Redactor, text string) { r.LearnBroken(text, &SecretSources{}) }
	for text, learn := range map[string]func(*Redactor, string){
		"HUSH7x\n":                           (*Redactor).LearnFile,
		"Password = 'HUSH7x' # since May\n":  (*Redactor).LearnFile,
		"<fencedevice passwd='HUSH7x'/> <\n": broken,
	} {
		for name, file := range platformtest.Saved(text) {
			r := NewRedactor()
			learn(r, file)
			if got := r.Text("sent HUSH7x in vain"); got != "sent *** in vain" {
				t.Errorf("%q, %s: got %q", text, name, got)
			}
		}
	}
}
