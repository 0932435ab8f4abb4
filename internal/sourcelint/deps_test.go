package sourcelint

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform/testskip"
)

const module = "github.com/haobox/haobox"

// targets are the systems haobox is built for. whole says that every package
// builds there; elsewhere only what the binary needs is looked at.
var targets = []struct {
	os, arch string
	whole    bool
}{
	{"linux", "amd64", true},
	{"linux", "s390x", true},
	{"linux", "ppc64le", true},
	{"aix", "ppc64", false},
}

// A rule forbids packages to others. Names are relative to the module for our
// own packages ("applets/fence_zvm/smapi"); "x/..." is x and everything below it, and "*" is any one folder.
type rule struct {
	from, except []string
	// target is "" for all or "os".
	target string
	// forbidden, except allowed.
	forbidden, allowed []string
	// direct looks at the package's own imports; otherwise at everything it
	// reaches through packages outside the standard library.
	direct bool
	why    string
}

// support are the packages that only tests import: those whose names, or the
// names of a folder above, end in "test" (cmdtest, corotest), and testskip.
var support = []string{"*test", "platform/testskip"}

// seam are the packages of platform that touch no system themselves.
var seam = []string{"platform", "platform/shellvars", "platform/sizelimit"}

// floors are the folders of the tree, from the bottom (docs/design.md). A package is on the first floor that names it.
var floors = [][]string{
	{"internal/util"}, {"conf"}, {"internal/cluster", "internal/cib"}, {"internal/api"},
	{"internal/statuspage", "internal/agentproto"}, {"internal/daemon"},
	{"applets/rgmanager", "applets/fenced", "applets/qdiskd", "applets/ksys"},
	{"applets/fence_zvm"}, {"applets/haobox"}, {"applets/ricci"}, {"applets/luci"},
}

// commands are the command lines. They put the products together, so they stand above the floors.
var commands = []string{
	"applets", "applets/*/cmd/...", "applets/haobox", "applets/ccs/...", "applets/cman_tool", "applets/internal/...",
	"applets/feature", "applets/feature/*/*cmd", "applets/feature/demo", "applets/feature/monitoring",
	"applets/feature/simulate",
}

// serviceLayers are the packages that make rgmanager, from the bottom.
var serviceLayers = []string{"/scheduler", "/record", "/state", "/executor/local", "/executor", "", "/rgmanagerhost"}

// deciders are the packages that decide. They get the time, files and connections handed in, so the simulator can run
// them.
var deciders = []string{
	"conf/...", "internal/cluster", "internal/cluster/codec", "internal/daemon/alert", "internal/statuspage",
	"applets/fenced", "applets/fenced/fencing", "applets/fenced/method", "applets/ksys",
	"applets/qdiskd", "applets/qdiskd/quorumdisk",
	"applets/rgmanager", "applets/rgmanager/scheduler", "applets/rgmanager/state", "applets/rgmanager/record",
	"applets/rgmanager/executor/...", "applets/rgmanager/healthcheck", "applets/rgmanager/availability",
	"applets/rgmanager/inventorydiff",
}

// simulators stand in for a cluster or a part of it.
var simulators = []string{
	"applets/feature/simulate/...", "applets/fence_zvm/smapid", "applets/fence_zvm/zvmsim/...",
	"applets/fence_zvm/hmcsim", "applets/ksys/phasim", "applets/qdiskd/disksim", "internal/cluster/clustersim",
}

// proxyUsers are the packages that may use a proxy: for webhooks, for single sign-on, and for a command on an
// administrator's computer that calls luci.
var proxyUsers = []string{
	"internal/daemon", "applets/haobox/monitor/alerting", "applets/luci/cmd/luci", "applets/luci/remote",
}

// layerRules let a folder import only lower floors, and a layer of rgmanager only lower layers.
func layerRules() (all []rule) {
	below := []string{"applets/fenced/hypervisor/..."}
	for _, floor := range floors {
		var folders []string
		for _, name := range floor {
			folder := name + "/..."
			folders = append(folders, folder)
			all = append(all, rule{from: []string{folder}, direct: true,
				except:    slices.Concat(support, commands, simulators, []string{"applets/fenced/hypervisor"}),
				forbidden: []string{"applets/...", "conf/...", "internal/..."},
				allowed:   append([]string{folder}, below...),
				why:       "a folder imports only lower floors; the daemons talk through api"})
		}
		below = append(below, folders...)
	}
	for i, layer := range serviceLayers {
		r := rule{from: []string{"applets/rgmanager" + layer}, why: "a layer of rgmanager imports only lower layers"}
		for _, above := range serviceLayers[i+1:] {
			r.forbidden = append(r.forbidden, "applets/rgmanager"+above)
		}
		all = append(all, r)
	}
	return all
}

var rules = append(layerRules(), []rule{
	{from: seam, forbidden: []string{"./..."}, allowed: seam,
		why: "the seam types stand below everything"},
	{from: []string{"platform/..."}, forbidden: []string{"internal/...", "applets/...", "conf/..."},
		why: "a leaf of platform knows the system and no rule of clusters"},
	{from: []string{"internal/...", "conf/..."}, except: support, forbidden: []string{"applets/..."},
		why: "what several products share knows none of them"},
	{from: []string{"./..."}, except: slices.Concat(support, commands, []string{"."}),
		forbidden: append([]string{"github.com/urfave/..."}, commands...),
		why:       "only a command knows command lines"},
	{from: deciders, forbidden: []string{"platform/..."}, allowed: seam,
		why: "a package that decides declares what it needs as an interface"},
	{from: deciders, direct: true,
		forbidden: []string{"net", "net/http", "crypto/tls", "os/...", "syscall", "unsafe", "golang.org/x/sys/..."},
		why:       "a package that decides makes no system calls"},
	{from: []string{"applets/*/cmd/...", "applets/ccs/...", "applets/cman_tool"},
		forbidden: []string{"applets/*/cmd/...", "applets/haobox"},
		why:       "commands never import each other; what they share moves down, or is in applets/internal"},
	{from: []string{"applets/haobox"}, forbidden: []string{"applets/*/cmd/..."},
		allowed: []string{"applets/haobox/cmd/..."},
		why:     "haobox imports its own subcommands and no other command"},
	{from: []string{"./..."}, except: []string{"applets", "applets/feature/*/..."}, direct: true,
		forbidden: []string{"applets/feature/*/..."},
		why:       "only the table imports a feature, so that it can be deleted"},
	{from: []string{"applets/fenced/cmd/fenced", "applets/qdiskd/cmd/qdiskd"},
		forbidden: []string{"applets/haobox/...", "applets/ricci/...", "applets/luci/..."},
		why:       "fencing and quorum never need the code that administers a node"},
	{from: []string{"applets/applet"}, forbidden: []string{"./..."}, allowed: seam,
		why: "the contract imports nothing but the seam types"},
	{from: []string{"."}, forbidden: []string{"./..."},
		allowed: []string{"applets", "applets/applet", "internal/util/exit", "platform/host"}, direct: true,
		why: "main chooses the applet and turns its error into a status, nothing more"},
	{from: []string{"./..."}, except: support, forbidden: slices.Concat(support, []string{
		"testing/...", "github.com/google/go-cmp/...", "github.com/rogpeppe/...", "pgregory.net/..."}),
		why: "what tests need is not a part of the product"},
	{from: []string{"./..."},
		except: slices.Concat(support, simulators,
			[]string{".", "applets", "applets/feature/demo",
				"applets/ksys/cmd/phasim", "applets/fence_zvm/cmd/smapid"}),
		forbidden: simulators,
		why: "what runs in production cannot reach a simulator; " +
			"applets that are simulators can, and haobox config simulate and demo"},
	{from: []string{"./..."}, except: support, forbidden: []string{"os/user"}, direct: true,
		why: "without cgo it sees only /etc/passwd and /etc/group: use platform/nss"},
	{from: []string{"./..."}, except: proxyUsers, forbidden: []string{"internal/util/webproxy"}, direct: true,
		why: "fencing, health checks and the traffic between nodes never use a proxy"},
	{from: []string{"./..."}, forbidden: []string{"golang.org/x/net/proxy", "golang.org/x/net/http/httpproxy"},
		why: "only webproxy chooses a proxy"},
	{from: []string{"."}, target: "aix", forbidden: []string{
		"github.com/coreos/go-systemd/v22/daemon", "github.com/coreos/go-systemd/v22/dbus", "github.com/godbus/...",
		"github.com/vishvananda/...", "github.com/mdlayher/socket"},
		why: "does not build on AIX, or means nothing there"},
}...)

// listed is what "go list" says of a package.
type listed struct {
	ImportPath string
	Standard   bool
	Imports    []string
	CgoFiles   []string
	Dir        string
	GoFiles    []string
	Module     *struct{ Path, Version, Dir string }
	Error      *struct{ Err string }
}

// list runs "go list -deps" for a target, with the tag of the binary that ships.
func list(t *testing.T, goos, goarch, pattern string) map[string]*listed {
	t.Helper()
	testskip.IfForeign(t, "needs the go command, and says the same of this code on any machine")
	const fields = "ImportPath,Standard,Imports,CgoFiles,Dir,GoFiles,Module,Error"
	cmd := exec.Command("go", "list", "-tags=urfave_cli_no_docs", "-deps", "-json="+fields, pattern)
	cmd.Dir = top
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list for %s/%s: %v\n%s", goos, goarch, err, stderr.String())
	}
	dependOn(t, top, "go.mod")
	all := map[string]*listed{}
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("read go list's answer: %v", err)
		}
		all[p.ImportPath] = &p
		if ours(p.ImportPath) {
			dependOn(t, p.Dir, append(p.GoFiles, ".")...)
		}
	}
}

// dependOn looks at files that only a child process reads. The go command notes that, and would otherwise report a
// cached pass after they have changed.
func dependOn(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
}

// full is the import path of a name as rules give it.
func full(name string) string {
	switch {
	case name == ".":
		return module
	case name == "./...":
		return module + "/..."
	}
	for _, room := range []string{"applets", "conf", "internal", "platform"} {
		if name == room || strings.HasPrefix(name, room+"/") {
			return module + "/" + name
		}
	}
	return name
}

// matches reports whether the import path is one of the names. "*test" is every
// package of ours whose name or folder ends in "test".
func matches(path string, names []string) bool {
	for _, n := range names {
		if end, ok := strings.CutPrefix(n, "*"); ok {
			if ours(path) &&
				slices.ContainsFunc(strings.Split(strings.TrimPrefix(path, module), "/"), func(e string) bool {
					return strings.HasSuffix(e, end)
				}) {
				return true
			}
			continue
		}
		head, below := strings.CutSuffix(full(n), "/...")
		parts := strings.Split(path, "/")
		if depth := strings.Count(head, "/") + 1; below && len(parts) > depth {
			parts = parts[:depth]
		}
		if ok, _ := filepath.Match(head, strings.Join(parts, "/")); ok { // Our patterns are well-formed.
			return true
		}
	}
	return false
}

// violations returns one line per forbidden import of a rule, with the way.
func (r rule) violations(all map[string]*listed) []string {
	var out []string
	for path := range all {
		if !ours(path) || !matches(path, r.from) || matches(path, r.except) {
			continue
		}
		if bad, way := r.reach(all, path); bad != "" {
			out = append(out, fmt.Sprintf("%s imports %s (%s): %s", path, bad, strings.Join(way, " -> "), r.why))
		}
	}
	slices.Sort(out)
	return out
}

func ours(path string) bool { return path == module || strings.HasPrefix(path, module+"/") }

// reach searches breadth first for a forbidden package from path.
func (r rule) reach(all map[string]*listed, path string) (bad string, way []string) {
	from := map[string]string{path: ""}
	for queue := []string{path}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, next := range all[at].Imports {
			if _, seen := from[next]; seen {
				continue
			}
			from[next] = at
			if matches(next, r.forbidden) && !matches(next, r.allowed) {
				for p := next; p != ""; p = from[p] {
					way = append(way, p)
				}
				slices.Reverse(way)
				return next, way
			}
			if p := all[next]; p != nil && !p.Standard && !r.direct {
				queue = append(queue, next)
			}
		}
	}
	return "", nil
}

// TestDeps checks the direction of imports on every target.
func TestDeps(t *testing.T) {
	t.Parallel()
	for _, target := range targets {
		t.Run(target.os+"_"+target.arch, func(t *testing.T) {
			t.Parallel()
			pattern := "./..."
			if !target.whole {
				pattern = "."
			}
			all := list(t, target.os, target.arch, pattern)
			if len(all) < 50 || all[module] == nil {
				t.Fatalf("go list knows %d packages; this test would see nothing", len(all))
			}
			for _, p := range all {
				if len(p.CgoFiles) > 0 {
					t.Errorf("%s uses cgo: the binary must be static", p.ImportPath)
				}
			}
			for _, r := range rules {
				if r.target != "" && r.target != target.os {
					continue
				}
				for _, v := range r.violations(all) {
					t.Error(v)
				}
			}
		})
	}
}

// TestDeps_RulesBite shows that a violation is found, directly and through
// another package.
func TestDeps_RulesBite(t *testing.T) {
	t.Parallel()
	all := map[string]*listed{"fmt": {Standard: true, Imports: []string{"os/exec"}}}
	for from, imports := range map[string][]string{
		"conf/config":                 {"fmt", "internal/util/a"},
		"internal/util/a":             {"platform/proc"},
		"internal/api":                {"conf/config", "internal/daemon"},
		"applets/fenced/fenceexec":    {"internal/api", "applets/rgmanager/agents"},
		"applets/rgmanager/scheduler": {"applets/rgmanager/state"},
		"applets/ksys":                {"os/exec"},
		"applets/haobox/a":            {"os/user"},
		"applets/haobox/b":            {"github.com/urfave/cli/v2"},
		"applets/fence_zvm/a":         {"internal/util/webproxy"},
		"applets/ksys/cmd/one":        {"applets/applet", "applets/luci/cmd/two"},
		"applets/luci/cmd/two":        {"applets/applet"},
		"applets/ricci/a":             {"applets/feature/roll"},
	} {
		all[full(from)] = new(listed)
		for _, name := range imports {
			all[full(from)].Imports = append(all[full(from)].Imports, full(name))
		}
	}
	var got []string
	for _, r := range rules {
		got = append(got, r.violations(all)...)
	}
	want := []string{
		"conf/config -> internal/util/a -> platform/proc", "internal/api imports internal/daemon",
		"fenceexec imports applets/rgmanager/agents", "scheduler imports applets/rgmanager/state",
		"ksys imports os/exec", "cmd/one imports applets/luci/cmd/two", "haobox/a imports os/user",
		"haobox/b imports github.com/urfave/cli/v2", "fence_zvm/a imports internal/util/webproxy",
		"ricci/a imports applets/feature/roll", "only the table imports a feature",
	}
	if len(got) != len(want) {
		t.Errorf("got %d violations, want %d:\n%s", len(got), len(want), strings.Join(got, "\n"))
	}
	text := strings.ReplaceAll(strings.Join(got, "\n"), module+"/", "")
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("not found: %s\n%s", w, text)
		}
	}
}

// TestDeps_List compares the packages from elsewhere that the binary contains
// with testdata/deps.txt, so that a new one shows in a review.
func TestDeps_List(t *testing.T) {
	t.Parallel()
	systems := map[string][]string{}
	for _, target := range targets {
		if target.arch == "s390x" || target.arch == "ppc64le" {
			continue
		}
		for path, p := range list(t, target.os, target.arch, ".") {
			if !p.Standard && !ours(path) {
				systems[path] = append(systems[path], target.os)
			}
		}
	}
	var lines []string
	for path, os := range systems {
		slices.Sort(os)
		lines = append(lines, fmt.Sprintf("%-10s %s\n", strings.Join(os, ","), path))
	}
	slices.SortFunc(lines, func(a, b string) int { return strings.Compare(a[11:], b[11:]) })
	got := "# Packages of other modules in the binary, and the systems that have them.\n" +
		"# go test -run TestDeps_List ./internal/sourcelint -update rewrites this file.\n" + strings.Join(lines, "")
	goldentest.Compare(t, "testdata/deps.txt", got)
}

// TestDeps_Floors checks that the rules of the floors reach each folder of internal, and each product.
func TestDeps_Floors(t *testing.T) {
	t.Parallel()
	// These have only tests or the types of the table, or their own rules.
	others := []string{"internal/sourcelint", "applets/applet", "applets/feature"}
	for _, above := range []string{"applets", "internal"} {
		folders, err := fs.ReadDir(tree, above)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range folders {
			name := above + "/" + f.Name()
			known := slices.Contains(slices.Concat(floors...), name) || slices.Contains(others, name) ||
				matches(full(name), commands)
			if f.IsDir() && !known {
				t.Errorf("%s is on no floor", name)
			}
		}
	}
}

// impure are the names that let a package read the clock or ask a daemon, although its imports are allowed.
var impure = []string{
	"time.Now", "time.Sleep", "time.After", "time.NewTimer", "time.NewTicker", "time.AfterFunc", "time.Since",
	"time.Until", "api.Client", "api.NewClient",
}

// routeTables are the packages that may spell out a route of our control sockets.
var routeTables = []string{"internal/api", "applets/fence_zvm/smapid", "internal/util/rpc"}

// sourceFault says which rule a piece of source in a package breaks, or returns "".
func sourceFault(pkg string, n ast.Node) string {
	text := ""
	switch n := n.(type) {
	case *ast.SelectorExpr:
		text = types.ExprString(n)
	case *ast.BasicLit:
		text = n.Value
	}
	switch {
	case slices.Contains(impure, text) && matches(full(pkg), deciders):
		return text + " in a package that decides: hand it in"
	case (text == "context.WithTimeout" || strings.HasSuffix(text, "Clock.After")) && runsAgents.MatchString(pkg):
		return text + " counts a pause of this process: use platform.WithLimit or platform.AfterLimit"
	case route.MatchString(text) && !slices.Contains(routeTables, pkg):
		return text + " is a route: use its api.Call"
	}
	return hiddenFlow(n)
}

// runsAgents matches the packages in which the end of a limit fails a resource.
var runsAgents = regexp.MustCompile(`^applets/(rgmanager/agents|feature/postgres$)`)

var route = regexp.MustCompile(`^"([A-Z]+ )?/v1/`)

// hiddenFlow finds what a reader easily misses: an empty case, or a statement in the head of an if or a switch. A new
// variable and the check of an error may stand there.
func hiddenFlow(n ast.Node) string {
	var head ast.Stmt
	switch n := n.(type) {
	case *ast.IfStmt:
		if strings.HasSuffix(strings.ToLower(types.ExprString(n.Cond)), "err != nil") {
			return ""
		}
		head = n.Init
	case *ast.SwitchStmt:
		if slices.ContainsFunc(n.Body.List, func(c ast.Stmt) bool { return len(c.(*ast.CaseClause).Body) == 0 }) {
			return "an empty case hides control flow: return early, or turn the condition around"
		}
		head = n.Init
	}
	if a, ok := head.(*ast.AssignStmt); head == nil || ok && a.Tok == token.DEFINE {
		return ""
	}
	return "a statement hides in the head: give it a line of its own"
}

func sourceFaults(fset *token.FileSet, name string, source any) (faults []string, err error) {
	f, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for n := range ast.Preorder(f) {
		fault := cmp.Or(sourceFault(filepath.Dir(name), n), secondHelper(name, n), corosyncReload(name, n),
			environmentFault(name, n), effectAfterError(n), unquotedName(name, n))
		if fault != "" {
			faults = append(faults, fmt.Sprintf("%s: %s", fset.Position(n.Pos()), fault))
		}
	}
	return faults, nil
}

// TestDeps_Sources checks the rules that imports do not show.
func TestDeps_Sources(t *testing.T) {
	t.Parallel()
	fset, seen := token.NewFileSet(), 0
	for _, folder := range []string{"applets", "conf", "internal", "platform"} {
		err := fs.WalkDir(tree, folder, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") ||
				matches(full(filepath.Dir(name)), support) {
				return err
			}
			seen++
			text, err := fs.ReadFile(tree, name)
			if err != nil {
				return err
			}
			faults, err := sourceFaults(fset, name, text)
			for _, fault := range faults {
				t.Error(fault)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if seen < 100 {
		t.Fatalf("read %d sources; this test would see nothing", seen)
	}
}

func TestDeps_SourceRulesBite(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`time.Now()`: 1, `get("GET /v1/status")`: 1,
		`if n++; n > 1 {}`: 1, `switch { case a: default: b() }`: 1,
		`if n := f(); n > 1 {}`: 0, `if n, err = f(); err != nil {}`: 0,
	} {
		faults, err := sourceFaults(token.NewFileSet(), "applets/fenced/a.go", "package p; func f() {"+body+"}")
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", body, faults, err, want)
		}
	}
}

// TestDeps_Licences compares packaging/copyright, which packages ship, with the
// licences of all modules whose code is in the binary. It does the same for the
// lists in packaging/haobox.spec. -update rewrites both.
func TestDeps_Licences(t *testing.T) {
	t.Parallel()
	modules := map[string]string{} // folder of each
	versions := map[string]string{}
	for _, target := range targets {
		for path, p := range list(t, target.os, target.arch, ".") {
			if !p.Standard && !ours(path) {
				modules[p.Module.Path], versions[p.Module.Path] = p.Module.Dir, p.Module.Version
			}
		}
	}
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	modules["the Go standard library"] = strings.TrimSpace(string(goroot))
	users := map[string][]string{} // by text: many have the same
	kinds := map[string]bool{"Apache-2.0": true}
	for _, module := range slices.Sorted(maps.Keys(modules)) {
		found := false
		for _, name := range []string{"LICENSE", "LICENSE.md", "LICENSE.txt", "LICENSE-BSD", "LICENSE-MIT",
			"NOTICE", "PATENTS", "internal/go-xdr/LICENSE"} { // go-libvirt has a copy of go-xdr.
			text, err := os.ReadFile(filepath.Join(modules[module], name))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			} else if err != nil {
				t.Fatal(err)
			}
			users[string(text)] = append(users[string(text)], module)
			if strings.Contains(name, "LICENSE") {
				found, kinds[licenceKind(t, module, string(text))] = true, true
			}
		}
		if !found {
			t.Errorf("%s has no licence in %s", module, modules[module])
		}
	}
	own, err := fs.ReadFile(tree, "LICENSE")
	if err != nil {
		t.Fatal(err)
	}
	users[string(own)] = append([]string{"haobox"}, users[string(own)]...)
	texts := slices.SortedFunc(maps.Keys(users), func(a, b string) int {
		return cmp.Or(slices.Compare(users[a], users[b]), strings.Compare(a, b))
	})
	out := "haobox: https://github.com/haobox/haobox\n\nThe binary contains the work of others. " +
		"Each text names those whose licence it is.\n"
	for _, text := range texts {
		out += "\n" + strings.Repeat("=", 80) + "\n" + strings.Join(users[text], "\n") + "\n" +
			strings.Repeat("-", 80) + "\n\n" + strings.TrimSpace(text) + "\n"
	}
	goldentest.Compare(t, top+"packaging/copyright", out)
	compareSpec(t, slices.Sorted(maps.Keys(kinds)), versions)
}

// licenceKind returns the SPDX name of a licence's text.
func licenceKind(t *testing.T, module, text string) string {
	t.Helper()
	text = strings.Join(strings.Fields(text), " ")
	for _, kind := range []struct{ name, phrase string }{
		{"Apache-2.0", "Apache License"},
		{"MIT", "Permission is hereby granted, free of charge"},
		{"ISC", "distribute this software for any purpose with or without fee"},
		{"BSD-3-Clause", "endorse or promote products"},
		{"BSD-2-Clause", "Redistribution and use in source and binary forms"},
	} {
		if strings.Contains(text, kind.phrase) {
			return kind.name
		}
	}
	t.Errorf("%s has a licence that this test does not know", module)
	return ""
}

// compareSpec checks the part of the spec file that names the binary's licences and its modules with their versions.
func compareSpec(t *testing.T, licences []string, versions map[string]string) {
	t.Helper()
	const file, begin, end = top + "packaging/haobox.spec", "./internal/sourcelint -update\n", "# END\n"
	spec, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(spec), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s has no part between %q and %q", file, begin, end)
	}
	lines := []string{"License: " + strings.Join(licences, " AND ")}
	for _, module := range slices.Sorted(maps.Keys(versions)) {
		// An RPM's version has no dash, and "~" sorts before the release, as the dash does for Go.
		version := strings.ReplaceAll(strings.TrimPrefix(versions[module], "v"), "-", "~")
		lines = append(lines, "Provides: bundled(golang("+module+")) = "+version)
	}
	goldentest.Compare(t, file, before+begin+strings.Join(lines, "\n")+"\n"+end+after)
}

// The packages of the KSYS applets reach nothing that is only for Linux. "make check" builds them for AIX.
func TestKsysBuildsForAIX(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "needs the go command")
	packages := []string{"./platform/statedir", "./applets/ksys/..."}
	for _, target := range []string{"aix/ppc64", "linux/ppc64le", "linux/amd64"} {
		goos, arch, _ := strings.Cut(target, "/")
		env := append(os.Environ(), "GOOS="+goos, "GOARCH="+arch, "CGO_ENABLED=0")
		list := exec.Command("go", append([]string{"list", "-deps"}, packages...)...)
		list.Dir, list.Env = top, env
		out, err := list.Output()
		if err != nil {
			t.Fatalf("%s: %v", target, err)
		}
		for _, p := range strings.Fields(string(out)) {
			for _, bad := range []string{"netlink", "godbus", "go-systemd", "vsock", "mdlayher", "iucv", "corosync",
				"systemd", "watchdog"} {
				if strings.Contains(p, bad) {
					t.Errorf("%s: the KSYS applets reach %s", target, p)
				}
			}
		}
	}
}
