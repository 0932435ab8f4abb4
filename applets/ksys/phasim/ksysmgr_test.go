package phasim

import (
	"encoding/json"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ksys"
)

// memoryFiles are the files of all nodes, by node and name.
type memoryFiles map[[2]string][]byte

func (f memoryFiles) Read(node, name string) ([]byte, error) {
	data, found := f[[2]string{node, name}]
	if !found {
		return nil, fs.ErrNotExist
	}
	return data, nil
}

func (f memoryFiles) Write(node, name string, data []byte) error {
	f[[2]string{node, name}] = data
	return nil
}

func (f memoryFiles) Remove(node, name string) error {
	delete(f, [2]string{node, name})
	return nil
}

// ksysRig is a KSYS cluster of the nodes NODE1, which leads, and NODE2.
type ksysRig struct {
	*testing.T
	w     *World
	files memoryFiles
}

func newKsysRig(t *testing.T, typ string) *ksysRig {
	r := &ksysRig{t, world(t, 1, "NODE1", "NODE2"), memoryFiles{}}
	r.expect("NODE1", "ksysmgr add ksyscluster NAME type="+typ+" ksysnodes=NODE1,NODE2", 0, "")
	return r
}

// expect runs a command, and checks its exit status and its output. A command that fails must change nothing.
func (r *ksysRig) expect(node, command string, code int, pattern string) {
	r.Helper()
	before, _ := json.Marshal(r.w.Ksys)
	a := r.w.Exec(Call{Node: node, Argv: strings.Fields(command), Files: r.files})
	if a.Code != code || !regexp.MustCompile(pattern).MatchString(a.Stdout+a.Stderr) {
		r.Fatalf("%s: got %+v, want status %d and %q", command, a, code, pattern)
	}
	after, _ := json.Marshal(r.w.Ksys)
	if code != 0 && string(before) != string(after) {
		r.Fatalf("%s has failed, but changed %s to %s", command, before, after)
	}
	r.w.Ksys = nil // Between two programs, the World is in a file.
	if err := json.Unmarshal(after, &r.w.Ksys); err != nil {
		r.Fatal(err)
	}
}

// documented returns the calls of ksysmgr in docs/guides/ksys.md: those of each section's examples, and those
// in the prose.
func documented(t *testing.T) (sections [][]string, inline []string) {
	page, err := os.ReadFile("../../../docs/guides/ksys.md")
	if err != nil {
		t.Fatal(err)
	}
	// The script ksys_update_guide types the rest.
	setup, _, _ := strings.Cut(string(page), "\n## Update ")
	for section := range strings.SplitSeq(setup, "\n#") {
		var commands []string
		for _, m := range regexp.MustCompile(`(?m)^ {4,}(ksysmgr [^#\n]*)`).FindAllStringSubmatch(section, -1) {
			commands = append(commands, m[1])
		}
		if commands != nil {
			sections = append(sections, commands)
		}
	}
	for _, m := range regexp.MustCompile("`(ksysmgr\\s[^`]*)`").FindAllStringSubmatch(setup, -1) {
		inline = append(inline, strings.Replace(m[1], "ACTION CLASS", "add host", 1))
	}
	if len(sections) != 2 || len(inline) == 0 {
		t.Fatalf("want examples for HA and for DR, and commands in the prose; got %q and %q", sections, inline)
	}
	return sections, inline
}

// configured returns a cluster after the documented steps for its type.
func configured(t *testing.T, typ string) *ksysRig {
	sections, _ := documented(t)
	steps := sections[0]
	if typ == "DR" {
		steps = sections[1]
	}
	r := newKsysRig(t, typ)
	for _, command := range steps {
		r.expect("NODE1", command, 0, ".")
	}
	return r
}

func TestKsysmgr_DocumentedHA(t *testing.T) {
	t.Parallel()
	r := configured(t, "HA")
	r.expect("NODE2", "ksysmgr q hg", 0, `GROUP\n(?s:.*)hosts: +HOST1,HOST2\n(?s:.*)state: +discovered`)
	r.expect("NODE2", "ksysmgr query vm VM1", 0, `ha_monitor: +enable`)
	r.expect("NODE2", "ksysmgr query vios VIOS3", 0, `host: +HOST2\nmanaged: +no`)
	r.expect("NODE2", "ksysmgr query hmc", 0, `hostname: +HMC_HOST\nlogin: +USER\n\n$`)
	r.expect("NODE2", "ksysmgr query viodisk vios=VIOS1", 0, `^UUID: +DISK_UUID3\n`)
	r.expect("NODE1", "ksysmgr discover hg GROUP", 0, `VM2 on host HOST1\nDiscovered VM4 `)
	r.expect("NODE2", "ksysmgr -f delete host_group GROUP", 0, `^Host group GROUP was removed\n$`)
	r.expect("NODE1", "ksysmgr add hg OTHER hosts=HOST1 ha_disk=DISK_UUID1", 0, "added")
}

func TestKsysmgr_DocumentedDR(t *testing.T) {
	t.Parallel()
	r := configured(t, "DR")
	r.expect("NODE2", "ksysmgr query site HOME", 0, `state: +verified`)
	r.expect("NODE2", "ksysmgr query host HOST2", 0, `pair: +HOST1`)
	r.expect("NODE1", "ksysmgr add site THIRD sitetype=active", 1, "home site is already HOME")
	r.expect("NODE1", "ksysmgr verify site BACKUP", 1, "not been discovered")
	r.expect("NODE1", "ksysmgr add host HOST3 site=HOME", 0, "added")
	r.expect("NODE1", "ksysmgr pair host HOST3 pair=HOST1", 1, "one host at each site")
	r.expect("NODE1", "ksysmgr verify site HOME", 1, "HOST3 is not paired")
}

// The prose saves and deletes a KSYS cluster, and later creates one.
func TestKsysmgr_DocumentedInProse(t *testing.T) {
	t.Parallel()
	_, inline := documented(t)
	r := configured(t, "HA")
	for _, command := range inline {
		r.expect("NODE1", command, 0, ".")
	}
	r.expect("NODE2", "ksysmgr q cl", 0, `Type: +DR`)
	r.expect("NODE2", "ksysmgr query host", 2, "No host found")
	r.expect("NODE2", "ksysmgr query snapshot", 0, "snapshot1")
}

func TestKsysmgr_Refusals(t *testing.T) {
	t.Parallel()
	r := configured(t, "HA")
	r.expect("NODE1", "ksysmgr add host HOST3", 0, "added")
	for _, c := range []struct {
		command string
		code    int
		want    string
	}{
		{"add host HOST1", 1, "already exists"},
		{"add site HOME sitetype=home", 1, "type DR"},
		{"add hg G hosts=HOST3,HOST1", 1, "already in host group GROUP"},
		{"modify vm VM3 ha_monitor=enable", 1, "not managed"},
		{"add host HOST4 site=HOME", 2, "No hmc"},
		{"add hg G hosts=HOST3 ha_disk=DISK_UUID1", 2, "No free shared disk"},
		{"add hg G hosts=HOST3 ha_disk=DISK_UUID3 repo_disk=DISK_UUID3", 2, "No free shared disk"},
		{"unmanage vm VM1,VM99", 2, "No vm VM99"},
		{"add hmc H login=a hostname=b", 3, "password"},
		{"add host", 3, "NAME"},
		{"add host HOST4 HOST5", 4, "twice"},
		{"add host HOST4 colour=red", 4, "colour"},
		{"modify system ha_monitor=maybe", 4, `enable\|disable`},
		{"paint host HOST1", 4, "Bad input"},
	} {
		r.expect("NODE1", "ksysmgr "+c.command, c.code, c.want)
	}
	r.expect("NODE2", "ksysmgr add host HOST4", 1, "group leader only")
	r.expect("NODE1", "stopsrc -s "+ksys.DaemonName, 0, "")
	r.expect("NODE1", "ksysmgr add host HOST4", 1, "not active")
}
