//go:build linux && (integration || system)

package commandtest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/host"
)

// key lets the members prove themselves to each other.
var key = strings.Repeat("k", 256)

const twoToChange = `<cluster name="c" config_version="1">
<fence_daemon clean_start="1"/>
<clusternodes><clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes>
<fencedevices><fencedevice name="d" agent="fence_zvm" passwd="S3CRET"/></fencedevices>
<rm>
<service name="a"/>
<service name="b"/>
<service name="c"/>
<service name="d"/>
</rm>
</cluster>
`

// changeable is a node of a running cluster, and the test that uses it.
type changeable struct {
	*cmdtest.Node
	t *testing.T
}

// giveKey gives a node the cluster's key, and makes fred the user of its commands.
func giveKey(t *testing.T, n *cmdtest.Node) {
	t.Helper()
	n.Vars["USER"] = "fred"
	n.Write("/etc/corosync/authkey", key)
	err := os.Chmod(filepath.Join(n.Root, "/etc/corosync/authkey"), 0o400)
	if err != nil {
		t.Fatal(err)
	}
}

func startToChange(t *testing.T) (n1, n2 changeable) {
	t.Helper()
	nodes := cmdtest.Nodes(t, twoToChange, "n1", "n2")
	for _, n := range nodes {
		giveKey(t, n)
		n.Start("fenced", "-D", "--join")
	}
	nodes[0].Await("wait state none members 1 2", "fence_tool", "ls")
	for _, n := range nodes {
		n.Start("rgmanager", "-f")
	}
	nodes[0].Await("started", "clustat", "-s", "d")
	return changeable{nodes[0], t}, changeable{nodes[1], t}
}

// run runs haobox, and checks its exit status and that its output has the texts and no password.
func (n changeable) run(status int, typed, args string, texts ...string) string {
	n.t.Helper()
	cmd := n.Command(append([]string{"haobox"}, strings.Fields(args)...)...)
	cmd.Stdin = strings.NewReader(typed)
	b, _ := cmd.CombinedOutput() // The status says it.
	out := string(b)
	missing := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
	if cmd.ProcessState.ExitCode() != status || missing || strings.Contains(out, "S3CRET") {
		n.t.Errorf("%s on %s: %v, want %d and %q in:\n%s", args, n.Name, cmd.ProcessState, status, texts, out)
	}
	return out
}

func (n changeable) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(n.Root, name)) // A missing file is empty.
	return string(text)
}

// inForce returns the cluster.conf of nodes, which all must have and run the same one.
func inForce(nodes ...changeable) string {
	nodes[0].t.Helper()
	want := nodes[0].read(config.Path)
	for _, n := range nodes {
		if stored, running := n.read(config.Path), n.Must("haobox", "config", "show", "--secrets"); stored != want ||
			running != want {
			n.t.Fatalf("%s has\n%s\nand runs\n%s\nwant\n%s", n.Name, stored, running, want)
		}
	}
	return want
}

func TestApply(t *testing.T) {
	t.Parallel()
	n1, n2 := startToChange(t)
	next := strings.NewReplacer(`<service name="a"/>`, "", "S3CRET", "S3CRET2").Replace(twoToChange)
	n1.Write("/new.xml", next)
	n1.run(0, "", "config apply /new.xml --dry-run", `-    <service name="a"/>`, `+    <fencedevice name="d"`,
		"this stops service:a", "would change")
	n1.run(1, strings.Replace(twoToChange, `name="b"`, `name="b" colour="x"`, 1), "config apply -", "standard input:7")
	n1.run(1, strings.Replace(twoToChange, `<clusternode name="n2" nodeid="2"/>`, "", 1), "config apply -",
		"is a member")
	n1.run(1, n1.run(0, "", "config show")[len("passwords and comments are hidden; --secrets prints a file that "+
		"can be applied\n"):], "config apply -", "--secrets")
	n2.Write(config.Path, strings.Replace(twoToChange, `name="d"/>`, `name="mine"/>`, 1))
	n1.run(1, "", "config apply /new.xml", "node n2 has changes")
	n2.Write(config.Path, twoToChange)
	if inForce(n1, n2) != twoToChange || n1.read(config.Path+".old") != "" {
		t.Error("a check or a refusal has changed a file")
	}
	for _, want := range []bool{true, false} {
		var change api.Change
		out, err := n1.Command("haobox", "config", "apply", "--json", "/new.xml").Output()
		if err != nil || json.Unmarshal(out, &change) != nil || change.Changed != want || change.Version != 2 {
			t.Fatalf("%v, want changed=%v in %s", err, want, out)
		}
	}
	// Its author goes on with the file, but another one of version 1 would undo that change.
	n1.Write("/new.xml", strings.Replace(next, "<rm>", "<rm><!-- why -->", 1))
	n1.run(0, "", "config apply /new.xml", "Only comments", "changed: version 3")
	n2.run(1, twoToChange, "config apply -", "based on version 1, but version 3 (fred on n1, haobox config apply ",
		":/new.xml")
	n2.run(0, twoToChange, "config apply - --overwrite", "changed: version 4")
	n2.run(1, next, "config apply -", "based on version 1")
	n1.run(0, "", "config history", "fred  n2  haobox config apply -", "\n1 ")
	n1.run(0, "", "config diff", "--- version 3", `+    <service name="a"/>`)
	n1.run(0, "", "config diff 1", "are identical")
	n1.run(1, "n\n", "config undo", "this stops service:a", "nothing was done")
	n1.run(0, "y\n", "config undo", "changed: version 5")
	if got := inForce(n1, n2); !strings.Contains(got, "S3CRET2") || !strings.Contains(got, "why") {
		t.Errorf("after the undo:\n%s", got)
	}
	cmdtest.Eventually(t, func() error {
		events, err := api.GetEvents(api.Fenced).Call(t.Context(), api.NewClient(host.NewFS(n2.Root)),
			api.EventQuery{Kind: api.EventConfigured})
		if len(events) != 4 || events[3].Version != 5 || events[3].By != "fred" || events[3].Node != "n1" {
			return fmt.Errorf("the events are %+v, %w", events, err)
		}
		return nil
	})
}

func TestConfigEdit(t *testing.T) {
	t.Parallel()
	n1, n2 := startToChange(t)
	editor := func(n changeable, script string) {
		n.Write("/editor", "#!/bin/sh\n"+script+"\n")
		n.Vars["EDITOR"] = filepath.Join(n.Root, "editor")
	}
	// Four people, two on each node, have read version 1 before any of them saves.
	ready := t.TempDir()
	var people sync.WaitGroup
	for i, name := range []string{"a", "b", "c", "d"} {
		n := []changeable{n1, n2}[i%2]
		n.Vars["EDITOR"] = fmt.Sprintf(`touch %s/%s; until [ $(ls %[1]s | wc -l) = 4 ]; do sleep 0.05; done; `+
			`sed -i 's/service name="%[2]s"/& recovery="relocate"/'`, ready, name)
		cmd := n.Command("haobox", "config", "edit", "--yes")
		people.Go(func() {
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Errorf("the edit of %s: %v\n%s", name, err, out)
			}
		})
	}
	people.Wait()
	if got := inForce(n1, n2); strings.Count(got, "relocate") != 4 || !strings.Contains(got, `version="5"`) {
		t.Fatalf("an edit was lost:\n%s", got)
	}
	editor(n1, "true")
	n1.run(0, "", "config edit", "unchanged")
	editor(n1, `sed -i 's/wrong="relocate"/recovery="disable"/; t; /name="a"/s/recovery/wrong/' "$1"`)
	n1.run(0, "y\ny\n", "config edit", "wrong", "Edit again?", `name="a" recovery="disable"`, "changed: version 6")
	if left, _ := filepath.Glob(n1.Root + "/var/tmp/*"); left != nil {
		t.Errorf("copies are left: %v", left)
	}
	// Somebody changes the same line while the editor is open.
	editor(n1, `sed -i 's/"disable"/"restart"/' "$1"; `+n1.Command("haobox").Path+" config undo --yes")
	n1.run(1, "", "config edit", "changed the same lines", "your edits were saved")
	kept, _ := filepath.Glob(n1.Root + "/var/tmp/*/cluster.conf")
	if len(kept) != 1 || !strings.Contains(n1.read(strings.TrimPrefix(kept[0], n1.Root)), `"restart"`) {
		t.Errorf("the typed text is lost: %v", kept)
	}
}

func TestRestore(t *testing.T) {
	t.Parallel()
	n1, n2 := startToChange(t)
	n1.run(0, "S3CRET\n", "security secret set zvm")
	named := strings.Replace(twoToChange, "</fencedevices>",
		`<fencedevice name="e" agent="fence_zvm" passwd="secret:zvm"/></fencedevices>`, 1)
	n1.run(0, named, "config apply -")
	n1.Must("clusvcadm", "-d", "a")
	n1.run(1, "", "cluster backup "+config.Path, "is not a backup")
	const phrase = "long enough\n"
	n1.run(1, "", "cluster backup /saved", "--passphrase-file", "--no-encryption")
	n1.run(0, phrase, "cluster backup /locked")
	n1.run(0, phrase, "cluster backup /locked") // It replaces the earlier one.
	n1.run(1, "something else\n", "cluster restore /locked", "the passphrase is wrong")
	n1.run(0, phrase, "cluster restore /locked", "unchanged")
	n1.Write("/phrase", phrase)
	n1.run(0, "", "cluster restore /locked --passphrase-file /phrase", "unchanged")
	// Earlier releases wrote this kind.
	n1.run(0, "", "cluster backup /saved --no-encryption", "/etc/corosync/authkey", "/etc/cluster/secrets/zvm",
		api.SettingsFile)
	info, err := os.Stat(filepath.Join(n1.Root, "saved"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the backup: %v, %v", info, err)
	}
	saved := n1.read("/saved")
	n2.Write("/saved", saved)
	n2.Write("/cut", saved[:len(saved)-4])
	n2.run(1, "", "cluster restore /cut --yes", "is damaged")

	n1.run(0, strings.Replace(twoToChange, `<service name="a"/>`, "", 1), "config apply - --overwrite")
	n1.run(0, "", "security secret remove zvm")
	n2.run(0, "", "cluster restore /saved --dry-run", "the secret zvm is restored", `+    <service name="a"/>`,
		"would change")
	n2.run(1, "", "cluster restore /saved", "nothing was done")
	n2.run(0, "y\n", "cluster restore /saved", "changed: version 4")
	n2.run(0, "", "cluster restore /saved", "unchanged")
	n1.Await("disabled", "clustat", "-s", "a")
	if got := inForce(n1, n2); got != strings.Replace(named, `version="1"`, `version="4"`, 1) {
		t.Errorf("after the restore:\n%s", got)
	}

	// Another machine that is called n1 has no files, and hears nobody.
	bare := changeable{cmdtest.Nodes(t, "", "n1")[0], t}
	err = os.Remove(filepath.Join(bare.Root, config.Path))
	if err != nil {
		t.Fatal(err)
	}
	bare.Write("/saved", saved)
	bare.Write("/bin/systemctl", "#!/bin/sh\necho there is no systemd; exit 1\n")
	bare.Vars["PATH"] = filepath.Join(bare.Root, "bin")
	bare.run(1, "off\n", "cluster restore /saved --yes", "n2 and all nodes that were added", "--others-are-off")
	bare.run(1, "y\n", "cluster restore /saved", "nothing was done")
	if bare.read(config.Path) != "" {
		t.Error("a refusal has left a file")
	}
	bare.run(1, "off\n", "cluster restore /saved", "the files are in place, but", "there is no systemd")
	if bare.read("/etc/corosync/authkey") != key || bare.read("/etc/cluster/secrets/zvm") != "S3CRET" ||
		!strings.Contains(bare.read(api.SettingsFile), "disabled") ||
		!strings.Contains(bare.read(config.Path), "zvm") {
		t.Error("a file is missing after the restore")
	}
}
