package confchange

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/resource"
)

func TestServiceChange(t *testing.T) {
	t.Parallel()
	const (
		disk   = `<fs name="f" device="/dev/a" mountpoint="/a"/>`
		alias  = `<ocf name="g" agent="ocf:heartbeat:Filesystem" device="LABEL=a" directory="/b"/>`
		script = `<script name="t" file="/t"/>`
		before = `<rm><service name="a">` + disk + `<script name="s" file="/s"/></service>` +
			`<service name="b">` + script + `</service></rm>`
	)
	running := Service{ID: "service:a", Running: true}
	frozen := Service{ID: "service:a", Running: true, Hold: "it is frozen"}
	failed := Service{ID: "service:a", Hold: "its stop has failed"}
	stale := Service{ID: "service:gone", StaleDisk: true}
	const never, unforced, always = "", "plain alone", "plain forced alone"
	for name, tc := range map[string]struct {
		service Service
		edit    []string
		refused string
	}{
		"a disk moves":                     {running, []string{disk, "", script, disk}, "alone"},
		"a disk moves under another name":  {running, []string{disk, "", script, alias}, "alone"},
		"a service gets another disk":      {running, []string{"/dev/a", "/dev/b"}, never},
		"a disk leaves a frozen service":   {frozen, []string{disk, ""}, always},
		"a disk leaves a failed service":   {failed, []string{disk, ""}, always},
		"a frozen service is replaced":     {frozen, []string{`name="a"`, `name="c"`, `"/s"`, `"/u"`}, always},
		"a frozen service gets a script":   {frozen, []string{`"/s"`, `"/u"`}, unforced},
		"a frozen service gets a rule":     {frozen, []string{`name="a"`, `name="a" require="site=x"`}, unforced},
		"only its recovery changes":        {frozen, []string{`name="a"`, `name="a" recovery="relocate"`}, never},
		"another service changes":          {frozen, []string{script, alias}, never},
		"a failed service is repaired":     {failed, []string{`"/s"`, `"/u"`}, never},
		"a new disk beside a stale one":    {stale, []string{script, alias}, always},
		"a new script beside a stale disk": {stale, []string{`"/s"`, `"/u"`}, never},
		"a failed service is replaced": {
			Service{ID: "service:b", Hold: "its stop has failed"},
			[]string{`name="b"`, `name="c"`, `"/t"`, `"/u"`}, unforced,
		},
	} {
		after := strings.NewReplacer(tc.edit...).Replace(before)
		c := CompareServices(file(t, 1, before, "n 1"), file(t, 2, after, "n 1"), resource.Builtin())
		active := []Service{tc.service}
		for way, err := range map[string]error{
			"plain": c.Check(active, false), "forced": c.Check(active, true), "alone": c.CheckAlone(active),
		} {
			if want := strings.Contains(tc.refused, way); (err != nil) != want {
				t.Errorf("%s, %s: %v, want a refusal: %v", name, way, err, want)
			}
		}
	}
}

// TestServiceChange_Domain: a held service would not follow its new domain, not even later.
func TestServiceChange_Domain(t *testing.T) {
	t.Parallel()
	const (
		last   = `<failoverdomainnode name="o" priority="3"/>`
		before = `<rm><failoverdomains><failoverdomain name="d" ordered="1">` +
			`<failoverdomainnode name="m" priority="1"/><failoverdomainnode name="n" priority="2"/>` + last +
			`</failoverdomain></failoverdomains>` +
			`<service name="a" domain="d"><script name="s" file="/s"/></service></rm>`
		three = "m 1,n 2,o 3"
	)
	frozen := []Service{{ID: "service:a", Running: true, Hold: "it is frozen"}}
	for name, tc := range map[string]struct {
		edit    []string
		nodes   string
		refused bool
	}{
		"another order":     {[]string{`priority="1"`, `priority="9"`}, three, true},
		"no order":          {[]string{`ordered="1"`, ""}, three, true},
		"a restriction":     {[]string{`ordered="1"`, `ordered="1" restricted="1"`}, three, true},
		"a member less":     {[]string{last, ""}, three, true},
		"no domain":         {[]string{`domain="d"`, ""}, three, true},
		"a node is removed": {[]string{last, ""}, "m 1,n 2", false},
		"other numbers":     {[]string{`priority="3"`, `priority="30"`}, three, false},
		"another name":      {[]string{`"d"`, `"e"`}, three, false},
	} {
		after := strings.NewReplacer(tc.edit...).Replace(before)
		c := CompareServices(file(t, 1, before, three), file(t, 2, after, tc.nodes), resource.Builtin())
		if err := c.Check(frozen, false); (err != nil) != tc.refused {
			t.Errorf("%s: %v, want a refusal: %v", name, err, tc.refused)
		}
	}
}
