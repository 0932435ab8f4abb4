//go:build linux

package inventory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

func TestWatch_NamedFiles(t *testing.T) {
	t.Parallel()
	const conf, pem = "/etc/store/a.conf", "/etc/acme/live/a.pem"
	const lacks, fine = true, false
	onBoth := func(f func(m *machine)) change { return func(n1, n2 *machine) { f(n1); f(n2) } }
	for name, c := range map[string]struct {
		// Both nodes have text in conf, and only n1 has file.
		text, file string
		want       bool
		more       change
	}{
		"a certificate":        {"ssl_certificate " + pem + "; # renewed", pem, lacks, nil},
		"an assignment":        {"cert=<" + pem, pem, lacks, nil},
		"a URL":                {`{"pid": "/run/a", "store": "file://` + pem + `"}`, pem, lacks, nil},
		"a list":               {"path " + pem + ":/etc/b", pem, lacks, nil},
		"a hard name":          {`File "/etc/a b&c:d/x"`, "/etc/a b&c:d/x", lacks, nil},
		"a module":             {"Load /usr/lib/shop/tax", "/usr/lib/shop/tax", lacks, nil},
		"a key outside /etc":   {"tls_key /opt/tls/shop", "/opt/tls/shop", lacks, nil},
		"a relative path":      {"include parts/tls.conf;", "/etc/store/parts/tls.conf", lacks, nil},
		"after a wildcard":     {"include /etc/store/*.d/*;\ncert " + pem + "\nskip */", pem, lacks, nil},
		"a comment":            {"# cert " + pem + "\n; " + pem + "\na; // " + pem, pem, fine, nil},
		"a comment of lines":   {"<!-- a\n" + pem + " -->\n/* b\n" + pem + "\n*/", pem, fine, nil},
		"an optional file":     {"IncludeOptional " + pem, pem, fine, nil},
		"a test of the shell":  {"if [ -r " + pem + " ]; then\n. " + pem + "\nfi", pem, fine, nil},
		"a script":             {"#!/bin/sh\ncat " + pem, pem, fine, nil},
		"a variable":           {"cert ${prefix}" + pem, pem, fine, nil},
		"a pid file":           {"PidFile /usr/local/shop/id", "/usr/local/shop/id", fine, nil},
		"a log":                {"to /usr/local/shop/logs/a", "/usr/local/shop/logs/a", fine, nil},
		"a cache":              {"key_store /var/cache/shop/a.pem", "/var/cache/shop/a.pem", fine, nil},
		"a volatile file":      {"cert /run/shop/a.pem", "/run/shop/a.pem", fine, nil},
		"state":                {"store /var/lib/shop/notes", "/var/lib/shop/notes", fine, nil},
		"the service's disk":   {"cert /srv/a.pem", "/srv/a.pem", fine, nil},
		"a file that none has": {"cert " + pem, "/etc/other/a", fine, nil},
		"a directory on the disk": {"cert " + pem, pem, fine,
			onBoth(func(m *machine) { m.round.Points = []string{"/etc/acme"} })},
		"a link to the disk": {"cert /etc/tls/a.pem", "/srv/a.pem", fine,
			func(n1, _ *machine) { n1.link("../srv", "/etc/tls") }},
		"a network file system": {"cert " + pem, pem, fine, onBoth(func(m *machine) {
			m.write("/proc/self/mountinfo", "30 1 0:40 / /etc/acme rw - nfs4 filer:/acme rw\n")
		})},
		"an exclusion": {"cert " + pem, pem, fine,
			onBoth(func(m *machine) { m.round.Applications[0].Exclude = []string{"*.pem"} })},
		"a site that is not enabled": {"", pem, fine,
			onBoth(func(m *machine) { m.write("/etc/store/sites-available/a", "cert "+pem) })},
		"a site that only n1 has": {"", pem, fine, func(n1, _ *machine) { n1.write("/etc/store/b", "cert "+pem) }},
		"through another file": {"include /etc/tls.conf", pem, lacks,
			onBoth(func(m *machine) { m.write("/etc/tls.conf", "cert "+pem) })},
		"a link that leads nowhere": {"cert /etc/a.pem", pem, lacks,
			onBoth(func(m *machine) { m.link("acme/live/a.pem", "/etc/a.pem") })},
		"an enabled site": {"", "/etc/store/sites-available/a", lacks,
			onBoth(func(m *machine) { m.link("sites-available/a", "/etc/store/enabled") })},
		"an argument": {"", pem, lacks, onBoth(func(m *machine) { m.setup.Words = []string{"--tls=" + pem} })},
		"a condition": {"", "/etc/shopd.conf", lacks,
			onBoth(func(m *machine) { m.setup.Conditions = []platform.UnitFile{{Path: "/etc/shopd.conf"}} })},
	} {
		n1, n2 := pair(t)
		n1.write(conf, c.text)
		n2.write(conf, c.text)
		n1.write(c.file, "content")
		if c.more != nil {
			c.more(n1, n2)
		}
		exchange(n1, n2)
		if got := n2.out.Lacks; len(got) != phrase.Bit(c.want) || n1.out.Lacks != nil || n2.out.Fault != "" {
			t.Errorf("%s: n2 lacks %v (%s), and n1 %v", name, got, n2.out.Fault, n1.out.Lacks)
		}
		n2.write(c.file, "content")
		if exchange(n1, n2); n2.out.Lacks != nil {
			t.Errorf("%s: after the copy, n2 lacks %v", name, n2.out.Lacks)
		}
	}
}

func TestWatch_NamedFilesAreCompared(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	for i, m := range []*machine{n1, n2} {
		m.write("/etc/store/a.conf", "cert /etc/acme/a.pem\npassword /etc/hunter2")
		m.write("/etc/acme/a.pem", fmt.Sprint("private ", i))
		m.write("/etc/acme/other.pem", fmt.Sprint(i))
		m.write("/etc/shopd.conf", fmt.Sprint(i))
		m.setup.Conditions = []platform.UnitFile{{Path: "/etc/shopd.conf", Optional: true}}
	}
	nodes := exchange(n1, n2)
	const want = "/etc/acme/a.pem differs between n1 and n2; /etc/shopd.conf differs between n1 and n2"
	if got := strings.Join(nodes.Remarks(nil), "; "); got != want || n2.out.Lacks != nil {
		t.Errorf("the remarks are %q, and n2 lacks %v", got, n2.out.Lacks)
	}
	if sent := fmt.Sprint(nodes); strings.Contains(sent, "hunter2") || strings.Contains(sent, "private") {
		t.Errorf("content has left a node: %s", sent)
	}
	n2.env.FS.Remove("/etc/acme/a.pem")
	n2.check(nil)
	if got := fmt.Sprint(n2.out.Lacks); !strings.Contains(got, "/etc/store/a.conf names it, and n1 has it") {
		t.Errorf("after the loss of n1, n2 lacks %s", got)
	}
}

func FuzzFindMentions(f *testing.F) {
	f.Add("cert '/etc/a b'; # /etc/c\ninclude d.conf")
	f.Fuzz(func(t *testing.T, text string) {
		for _, m := range findMentions(text) {
			if m.path == "" || strings.ContainsAny(m.path, "\n\x00*") {
				t.Errorf("found the path %q", m.path)
			}
		}
	})
}
