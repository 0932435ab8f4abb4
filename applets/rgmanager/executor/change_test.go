package executor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/rapidtest"
)

// layout is a random <rm> for the nodes a, b and c. A service that is "" is left out.
type layout struct {
	attributes string
	domains    [2]string
	services   [4]string
}

func oneOf(t *rapid.T, all ...string) string { return rapid.SampledFrom(all).Draw(t, "choice") }

func anyNode(t *rapid.T) string { return oneOf(t, "a", "b", "c") }

func nodeOrder(t *rapid.T) []string {
	return rapid.Permutation([]string{"a", "b", "c"}).Draw(t, "nodes")
}

func (l *layout) drawDomain(t *rapid.T, i int) {
	text := fmt.Sprintf(`<failoverdomain name="d%d" ordered="%s" restricted="%s" nofailback="%s">`,
		i, oneOf(t, "1", "1", "0"), oneOf(t, "0", "1"), oneOf(t, "0", "0", "1"))
	for k, node := range nodeOrder(t)[:rapid.IntRange(1, 3).Draw(t, "members")] {
		text += fmt.Sprintf(`<failoverdomainnode name="%s" priority="%d"/>`, node, k+1)
	}
	l.domains[i] = text + "</failoverdomain>"
}

// drawService lets a service name only s0, which is never removed.
func (l *layout) drawService(t *rapid.T, i int) {
	rules := []string{"", "", `exclusive="1"`}
	if l.attributes == "" { // The validator refuses these with central processing.
		rules = append(rules, `prefer="#uname=`+anyNode(t)+`"`, `require="!#uname=`+anyNode(t)+`"`)
	}
	if l.attributes == "" && i > 0 {
		rules = append(rules, `prefer="service:s0"`, `require="service:s0"`, `depend="service:s0"`, `copies="all"`,
			`after="service:s0" prefer="#uname=`+anyNode(t)+`"`)
	}
	l.services[i] = fmt.Sprintf(`<service name="s%d" %s %s %s recovery="relocate">`+
		`<script name="s%[1]d" file="/s%[1]d%[5]s"/></service>`,
		i, oneOf(t, `domain="d0"`, `domain="d1"`, ""), oneOf(t, rules...), oneOf(t, "", `nfslock="1"`),
		oneOf(t, "", "x"))
}

func (l *layout) String() string {
	return "<failoverdomains>" + strings.Join(l.domains[:], "") + "</failoverdomains>" +
		strings.Join(l.services[:], "")
}

// usedCluster starts a random cluster, in which people and crashes have put services where they would not start.
func usedCluster(outer *testing.T, t *rapid.T) (*play, *layout) {
	p, l := newPlay(outer), &layout{attributes: oneOf(t, "", "", "", `central_processing="1"`)}
	for i := range l.domains {
		l.drawDomain(t, i)
	}
	for i := range 3 {
		l.drawService(t, i)
	}
	p.run(fmt.Sprintf("nodes a b c\nrm %s\n%v\nend\nstart a b c\nwait 20s", l.attributes, l))
	for range rapid.IntRange(1, 4).Draw(t, "events") {
		name, node := oneOf(t, "s0", "s1", "s2"), anyNode(t)
		move := "ask a relocate " + name + " on " + node
		crash := "break script:" + name + " on " + node + "\ncheck service:" + name + " on " + node
		p.run(oneOf(t, move, move, move, crash, crash, "ask a stop "+name, "ask a standby on "+node,
			oneOf(t, "ask a freeze "+name, "ask a disable "+name, "ask a lock",
				"ask a maintenance-on root:work for 1h"),
			"fail start script:"+name+" on "+node+"\n"+move+"\n"+crash+"\nwait 5s\nmend"))
	}
	p.run("wait 150s")
	return p, l
}

// change has the nodes load a layout in a random order. It returns what was forecast, and what has happened.
func (p *play) change(t *rapid.T, l *layout) (forecast, happened []api.ChangeEffect) {
	fresh := func(c *config.Config) executor.Config {
		return executor.Config{Config: c, Set: c.Set(resource.Builtin())}
	}
	old, before := fresh(p.conf), p.any().Core().Status().Services
	p.run(fmt.Sprintf("update %s\n%v\nend", l.attributes, l))
	f, err := executor.ForecastChange(p.any().Core().StateSnapshot(), old, fresh(p.conf), nil, p.now())
	if err != nil {
		t.Fatal(err)
	}
	begin := p.out.Len()
	for _, node := range nodeOrder(t) {
		p.run("config " + node + " &\nwait " + oneOf(t, "1ms", "200ms"))
	}
	p.run("wait 90s")
	after := p.any().Core().Status().Services
	for _, s := range before {
		x := api.ChangeEffect{Service: s.Name, From: s.OwnerName}
		if i := slices.IndexFunc(after, func(a api.Service) bool { return a.Name == s.Name }); i >= 0 {
			x.To = after[i].OwnerName
		}
		if x.From != x.To ||
			x.From != "" && strings.Contains(p.out.String()[begin:], "Stopping service "+s.Name+"\n") {
			happened = append(happened, x)
		}
	}
	slices.SortFunc(f.Effects, func(a, b api.ChangeEffect) int { return strings.Compare(a.Service, b.Service) })
	return f.Effects, happened
}

// TestChange_ForecastHolds: the dry run names what the daemons then do, in whatever order they load the file.
func TestChange_ForecastHolds(outer *testing.T) {
	outer.Parallel()
	rapidtest.Check(outer, func(t *rapid.T) {
		p, l := usedCluster(outer, t)
		switch i := rapid.IntRange(0, 3).Draw(t, "index"); oneOf(t, "domain", "service", "service", "removal") {
		case "domain":
			l.drawDomain(t, i%2)
		case "service":
			l.drawService(t, i)
		default:
			l.services[1+i%2] = ""
		}
		forecast, happened := p.change(t, l)
		certain := func(all []api.ChangeEffect) []api.ChangeEffect {
			return slices.DeleteFunc(slices.Clone(all), func(x api.ChangeEffect) bool {
				return slices.Contains(forecast, api.ChangeEffect{Service: x.Service, From: x.From, Uncertain: true})
			})
		}
		if !slices.Equal(certain(forecast), certain(happened)) {
			t.Fatalf("the forecast was %+v, but the result is %+v\n%v\n%s", forecast, happened, l, p.out.String())
		}
	})
}

// TestChange_TouchesNothingElse: a service that nobody names comes, changes and goes, and no other service notices.
func TestChange_TouchesNothingElse(outer *testing.T) {
	outer.Parallel()
	rapidtest.Check(outer, func(t *rapid.T) {
		p, l := usedCluster(outer, t)
		const other = `<service name="s3" nfslock="%d"><script name="s3" file="/s3"/></service>`
		for _, text := range []string{"", fmt.Sprintf(other, 0), fmt.Sprintf(other, 1), ""} {
			l.services[3] = text
			forecast, happened := p.change(t, l)
			if slices.ContainsFunc(slices.Concat(forecast, happened), func(x api.ChangeEffect) bool {
				return x.Service != "service:s3"
			}) {
				t.Fatalf("the forecast was %+v, and the result is %+v\n%v\n%s", forecast, happened, l, p.out.String())
			}
		}
	})
}
