package service

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/rapidtest"
)

func documentWith(t rapid.TB, rm string) *xmldoc.Document {
	doc, err := xmldoc.Parse("", []byte(nodes+"<rm>"+rm+"</rm></cluster>"))
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// throughShell has sh split a script, and returns the settings of its "haobox service add NAME".
func throughShell(t rapid.TB, script string) (all []Setting) {
	out, err := exec.Command("sh", "-c", `haobox() { printf '%s\0' "$@"; }`+"\n"+script).Output()
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	words := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")[len([]string{"service", "add", "NAME"}):]
	for ; len(words) > 0; words = words[1:] {
		name, isOption := strings.CutPrefix(words[0], "--")
		i := slices.IndexFunc(Options(), func(o Option) bool { return o.Name == name })
		switch {
		case !isOption:
			all = append(all, Setting{"", name})
		case i < 0:
			t.Fatalf("the command has no option --%s", name)
		case Options()[i].Arg == "":
			all = append(all, Setting{name, "true"})
		default:
			words = words[1:]
			all = append(all, Setting{name, words[0]})
		}
	}
	return all
}

// someSettings draws the options of one command.
func someSettings(t *rapid.T) (all []Setting) {
	odd := rapid.SampledFrom([]string{"a", "b", "a b", "a&b", "a:b", "it's", `"$(x)"`, "a,b", "-x", "*", "ü\\"})
	few := rapid.IntRange(1, 3)
	forms := []Setting{
		{"ip", "10.0.0.#/24"}, {"ip", "2001:db8::#"}, {"lvm", "vg#"}, {"lvm", "vg#/lv"}, {"unit", "u#"},
		{"unit", "u@#.service"}, {"fs", "/dev/d#:/srv/?"}, {"fs", "LABEL=?:/srv/#"}, {"fs", "nas:/?:/mnt/#"},
		{"fs", "/dev/one:/var/?"}, {"fs", "/dev/one:/etc/app#"},
		{"script", "/etc/init.d/?"}, {"promote", "db"}, {"resource", "fs,options=noatime,uid=#"},
		{"resource", "fs,force_unmount="}, {"resource", "ip,address=10.0.1.#,monitor_link=0"},
		{"resource", "ocf,name=?,agent=x:y,options=?,extra=?"}, {"resource", "systemd,name=?,unit=v#"},
		{"resource", "script,name=s#,file=/?,__independent_subtree=1"}, {"resource", "apache,server_root=/?"},
		{"prefer", "n2,n1"}, {"prefer", "n1"}, {"only", "true"}, {"stay", "true"}, {"recovery", "relocate"},
		{"depend", "db"}, {"depend", "my db"}, {"clone", "#"}, {"require", "!service:db site=?"},
		{"health", "http://:80/?"}, {"health-command", "/bin/check#"}, {"health-text", "?"}, {"health-peer", "off"},
		{"health-grace", "#0"}, {"open-port", "8#,53/udp"}, {"compare-exclude", "/etc/#"}, {"", "hardrecovery=0"},
		{"", "stop_timeout="}, {"", "max_restarts=#"}, {"", "prefer=service:db"}, {"add", "true"},
	}
	for _, x := range rapid.SliceOfN(rapid.SampledFrom(forms), 1, 8).Draw(t, "options") {
		filled := strings.NewReplacer("#", fmt.Sprint(few.Draw(t, "number")), "?", odd.Draw(t, "text"))
		x.Value = filled.Replace(x.Value)
		all = append(all, x)
	}
	return all
}

// meaning returns all that a definition says, with the resources in the order of their start.
func meaning(d Definition) (lines []string) {
	for _, e := range append([]*xmldoc.Element{d.elem, d.elem.Child("healthcheck")}, inStartOrder(d.Uses())...) {
		if e == nil {
			continue
		}
		var words []string
		for _, a := range e.Attrs {
			words = append(words, fmt.Sprintf("%s=%q", a.Name, a.Value))
		}
		lines = append(lines, e.Name+" "+strings.Join(slices.Sorted(slices.Values(words)), " "))
	}
	info := d.Info()
	return append(lines, fmt.Sprint(info.Prefers, info.Only, info.Stays))
}

// Whatever some commands have made of a service, the one that is printed makes the same, and has nothing to add.
func TestCommand_MakesTheSameService(t *testing.T) {
	t.Parallel()
	const others = `<service name="db" copies="all"/><service name="my db"/>` +
		`<service name="other"><systemd name="u1" unit="w"/></service>`
	rapidtest.Check(t, func(t *rapid.T) {
		d, blank := new(Spec).create(documentWith(t, others), "shop"), documentWith(t, others)
		for commands := rapid.IntRange(1, 4).Draw(t, "commands"); commands > 0 || len(d.Uses()) == 0; commands-- {
			next, _ := Find(d.doc.Clone(), "shop")
			if spec, err := parseSpec(someSettings(t)); err == nil && spec.edit(next) == nil {
				d = next
			}
		}
		command, err := d.command()
		if err != nil || command.Notes != nil {
			t.Fatalf("got %v with the notes %q for\n%s", err, command.Notes, d.doc.Bytes())
		}
		spec, err := parseSpec(throughShell(t, command.Script()))
		if err == nil {
			err = spec.AddTo(blank, "shop")
		}
		if err != nil {
			t.Fatalf("%s: %v", command.Line, err)
		}
		if diff := cmp.Diff(meaning(d), meaning(spec.edited)); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", command.Line, diff)
		}
	})
}

func TestCommand(t *testing.T) {
	t.Parallel()
	const add, usual = "haobox service add shop ", `<service name="shop" hardrecovery="1" stop_timeout="90"`
	shop := func(inner string) string { return usual + ">" + inner + "</service>" }
	for name, c := range map[string]struct{ rm, want string }{
		"the usual options": {shop(`<fs name="shop" device="LABEL=a b" mountpoint="/srv/a&amp;b" force_unmount="1" ` +
			`options="noatime"/><ip address="10.0.0.5/24"/><systemd name="nginx" unit="nginx"/>` +
			`<healthcheck url="http://:80/"/>`),
			add + `--ip 10.0.0.5/24 --fs 'LABEL=a b:/srv/a&b' --resource 'fs,mountpoint=/srv/a&b,options=noatime' ` +
				"--unit nginx --health http://:80/\n"},
		"several directories on one disk": {shop(
			`<fs name="shop" device="/dev/a" mountpoint="/a" force_unmount="1" subdir="` +
				resource.DefaultSubdir("/a") + `"/><fs name="shop-2" device="/dev/a" mountpoint="/etc/b" ` +
				`force_unmount="1" subdir="` + resource.DefaultSubdir("/etc/b") + `"/>`),
			add + "--fs /dev/a:/a --fs /dev/a:/etc/b --health none\n"},
		"a file of RHEL 6 gets no new defaults": {`<resources><script name="s" file="/s"/></resources>` +
			`<service name="shop"><script ref="s"/></service>`,
			add + "--script /s --health none hardrecovery= stop_timeout=\n"},
		"secrets": {shop(`<ocf name="o" agent="x:y" password="hush-hush"/>` +
			`<healthcheck command="/bin/check --password hush-hush"/>`),
			"# left out: password of ocf:o, because it has a secret\n" +
				`# left out: the health check, which may have a secret; complete this, and put it in place of ` +
				`"--health none": --health-command '/bin/check ***'` + "\n" +
				add + "--resource ocf,name=o,agent=x:y --health none\n"},
		"a tree": {shop(`<script name="a" file="/a"><ip address="10.0.0.5"><action name="status"/></ip></script>`),
			"# left out: that ip:10.0.0.5 is a child of script:a\n# left out: the <action> settings of ip:10.0.0.5\n" +
				add + "--ip 10.0.0.5 --script /a --health none\n"},
		"a value that looks like two": {shop(`<ocf name="o" agent="x:y" base="dc=a,dc=b"/>`),
			"# left out: base=dc=a,dc=b of ocf:o, which --resource cannot take\n" +
				add + "--resource ocf,name=o,agent=x:y --health none\n"},
		"what others share": {`<failoverdomains><failoverdomain name="d"/></failoverdomains>` +
			`<resources><script name="s" file="/s"/></resources><service name="b"><script ref="s"/></service>` +
			usual + ` domain="d"><script ref="s" __independent_subtree="1"/></service>`,
			"# script:s must exist under <resources>, because b uses it too\n# the failover domain d must exist\n" +
				add + "--resource script,ref=s --resource script,name=s,__independent_subtree=1 --health none " +
				"domain=d\n"},
		"an order that options cannot give": {`<resources><ocf name="s" agent="x:y"/></resources>` +
			`<service name="b"><ocf ref="s"/></service>` + shop(`<systemd name="u" unit="u"/><apache name="a"/>`+
			`<ocf ref="s"/>`),
			"# ocf:s must exist under <resources>, because b uses it too\n" +
				"# the command does not give the same resources in the same order; " +
				"compare with \"haobox config show\"\n" + add + "--resource systemd,name=u,unit=u " +
				"--resource apache,name=a --resource ocf,ref=s --health none\n"},
		"a virtual machine": {`<vm name="shop"/>`,
			`"haobox service add" cannot make vm:shop; "haobox config show" prints its definition`},
	} {
		d, _ := Find(documentWith(t, c.rm), "shop")
		command, err := d.command()
		got := command.Script()
		if err != nil {
			got = err.Error()
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
