package applets_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestMain: the tests name files from the top of the project.
func TestMain(m *testing.M) {
	if err := os.Chdir(".."); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// TestApplets_Table checks the table itself: order, names, links.
func TestApplets_Table(t *testing.T) {
	t.Parallel()
	seen := map[string]string{}
	last := ""
	for _, e := range applets.All() {
		if e.Name <= last {
			t.Errorf("%s stands after %s: the table is sorted by name", e.Name, last)
		}
		last = e.Name
		for _, n := range append([]string{e.Name}, e.Aliases...) {
			if other, taken := seen[n]; taken {
				t.Errorf("%s and %s both answer to %s", other, e.Name, n)
			}
			seen[n] = e.Name
		}
		if !slices.Contains([]int{1, 5, 8}, e.Section) {
			t.Errorf("%s: manual section %d; it is 1, 5 or 8", e.Name, e.Section)
		}
		if e.Summary == "" || strings.HasSuffix(e.Summary, ".") || strings.Contains(e.Summary, "\n") {
			t.Errorf("%s: summary %q must be one line without a final stop", e.Name, e.Summary)
		}
		if e.Run == nil {
			t.Errorf("%s: no Run", e.Name)
		}
		// Their links would hide the commands of Pacemaker.
		if len(e.Links) == 0 && e.Name != "haobox-crm" && e.Name != "haobox-fence-sbd" {
			t.Errorf("%s: no place to install a link at", e.Name)
		}
	}
}

// TestApplets_Folders: a product's folder has the name that users type.
func TestApplets_Folders(t *testing.T) {
	folders, err := os.ReadDir("applets")
	if err != nil {
		t.Fatal(err)
	}
	others := map[string]bool{"applet": true, "internal": true, "feature": true}
	for _, f := range folders {
		if a, ok := applets.Find(f.Name()); f.IsDir() && !others[f.Name()] && (!ok || a.Name != f.Name()) {
			t.Errorf("applets/%s is not a command", f.Name())
		}
	}
}

// TestApplets_Scripts checks that each applet has a script. Package man checks its manual page.
func TestApplets_Scripts(t *testing.T) {
	t.Parallel()
	for _, e := range applets.All() {
		plain, _ := filepath.Glob("testdata/" + e.Name + "_*.txtar")
		withDaemons, _ := filepath.Glob("testdata/integration/" + e.Name + "_*.txtar")
		if len(plain)+len(withDaemons) == 0 {
			t.Errorf("no script %s_*.txtar in testdata or testdata/integration", e.Name)
		}
	}
}

// TestApplets_OptionsFollowOperands checks, with --help, that every command and subcommand
// reads an option after an operand.
func TestApplets_OptionsFollowOperands(t *testing.T) {
	t.Parallel()
	// Their original fails when it prints its help, unless the option stands alone.
	helpFails := []string{"clusvcadm", "fence_ack_manual"}
	checked := 0
	var check func(a *applet.Applet, command ...string)
	check = func(a *applet.Applet, command ...string) {
		want := helpOf(t, a, command...)
		subcommands := helpCommands(want)
		for _, sub := range subcommands {
			if sub != "help" {
				check(a, append(slices.Clip(command), sub)...)
			}
		}
		line := slices.Concat([]string{a.Name}, command, []string{"operand", "--help"})
		wrapsProgram := a.Name == "phasim" && slices.Equal(command, []string{"exec"})
		if len(subcommands) > 0 || wrapsProgram {
			return
		}
		checked++
		env := platformtest.NewEnv(t)
		err := a.Run(t.Context(), env.Env, line)
		if env.Stdout.String() != want || (err != nil) != slices.Contains(helpFails, a.Name) {
			t.Errorf("%q does not print the help: %v\n%s%s", line, err, env.Stdout, env.Stderr)
		}
	}
	for _, e := range applets.All() {
		check(e.Applet)
	}
	if checked < 100 {
		t.Errorf("only %d commands were checked", checked)
	}
}

// TestApplets_AgentsRefuseSurplus checks every action of every resource agent, under its
// names for rgmanager and for Pacemaker. An option that it does not know is surplus, too.
func TestApplets_AgentsRefuseSurplus(t *testing.T) {
	t.Parallel()
	const ocfErrArgs = 2
	arguments := map[string][]string{
		"migrate": {"node"}, "migrate_to": {"node"},
		"add-client": {"client", "server"}, "del-client": {"client", "server"},
	}
	usageLine := regexp.MustCompile(`^usage: \S+ \{?([^}\n]*)`)
	checked := 0
	for _, e := range applets.All() {
		if len(e.Links) == 0 || !strings.HasPrefix(e.Links[0], "share/cluster/") {
			continue
		}
		list := usageLine.FindStringSubmatch(helpOf(t, e.Applet))[1]
		for action := range strings.FieldsSeq(strings.NewReplacer("|", " ", "--help", "").Replace(list)) {
			for name, surplus := range map[string]string{e.Name: "web", e.Aliases[0]: "--force"} {
				checked++
				env := platformtest.NewEnv(t)
				env.Vars["OCF_RESOURCE_INSTANCE"] = "web"
				line := slices.Concat([]string{name, action}, arguments[action], []string{surplus})
				status := exit.Status(e.Run(t.Context(), env.Env, line), env.Stderr)
				want := fmt.Sprintf("unexpected argument %q after %s", surplus, action)
				if status != ocfErrArgs || !strings.Contains(env.Stderr.String(), want) || env.Stdout.String() != "" {
					t.Errorf("%q: status %d\n%s%s", line, status, env.Stdout, env.Stderr)
				}
			}
		}
	}
	if checked < 100 {
		t.Errorf("only %d calls were checked", checked)
	}
}

// helpOf returns what "NAME [COMMAND] --help" prints on standard output.
func helpOf(t *testing.T, a *applet.Applet, command ...string) string {
	t.Helper()
	env := platformtest.NewEnv(t)
	args := append(append([]string{a.Name}, command...), "--help")
	if err := a.Run(t.Context(), env.Env, args); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, env.Stderr.String())
	}
	if env.Stdout.String() == "" {
		t.Fatalf("%s prints nothing on standard output", strings.Join(args, " "))
	}
	return env.Stdout.String()
}

// helpCommands returns the commands of a help text: the first words of the
// lines below "COMMANDS:", to the next heading at the margin. Headings of groups end with a colon.
func helpCommands(help string) []string {
	_, list, ok := strings.Cut(help, "COMMANDS:\n")
	if !ok {
		return nil
	}
	list = regexp.MustCompile(`\n\n(\S|   )`).Split(list, 2)[0]
	var out []string
	for line := range strings.Lines(list) {
		if f := strings.Fields(line); len(f) > 0 && f[0][0] != '-' && !strings.HasSuffix(line, ":\n") {
			out = append(out, strings.TrimSuffix(f[0], ","))
		}
	}
	return out
}

// helpLine is a line that describes an option: blanks, then its spellings.
var helpLine = regexp.MustCompile(`(?m)^[ \t]+-.*$`)

// spelling is an option in such a line: at its start, or after a comma, a
// bar or "or".
var spelling = regexp.MustCompile(`(?:^[ \t]+|,[ \t]*|\|[ \t]*|[ \t]or[ \t]+)(--?[A-Za-z0-9?][-A-Za-z0-9_]*)`)

// helpFlags returns the options that a help text describes, as applet.Applet
// documents it.
func helpFlags(help string) []string {
	var out []string
	for _, line := range helpLine.FindAllString(help, -1) {
		// The description follows two blanks or a tab; it may mention others.
		indent := len(line) - len(strings.TrimLeft(line, " \t"))
		head := line
		if i := strings.IndexAny(line[indent:], "\t"); i >= 0 {
			head = line[:indent+i]
		}
		if i := strings.Index(head[indent:], "  "); i >= 0 {
			head = head[:indent+i]
		}
		for _, m := range spelling.FindAllStringSubmatch(head, -1) {
			if !slices.Contains(out, m[1]) {
				out = append(out, m[1])
			}
		}
	}
	return out
}

func TestHelpCommands(t *testing.T) {
	t.Parallel()
	help := "USAGE:\n   x [options]\n\nCOMMANDS:\n   install     copy\n   ctl, c      talk\n\nOPTIONS:\n" +
		"   --help, -h  show help\n"
	if got, want := strings.Join(helpCommands(help), " "), "install ctl"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHelpFlags(t *testing.T) {
	t.Parallel()
	help := "USAGE:\n   x [options] -not-this\n\nOPTIONS:\n" +
		"   --plug value, -n value  the guest; see --other\n" +
		"   --ssl, -z               TLS (default: false)\n" +
		"   -v, --verbose\tmore, -q less\n" +
		"   -o|--action=[action]    what to do\n" +
		"   --                      end of options\n"
	got := strings.Join(helpFlags(help), " ")
	if want := "--plug -n --ssl -z -v --verbose -o --action"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
