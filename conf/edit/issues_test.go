package edit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestNewIssues(t *testing.T) {
	t.Parallel()
	parse := func(resources string) *xmldoc.Document {
		doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>`+
			`<clusternode name="a" nodeid="1"/></clusternodes>`+
			`<rm><resources>`+resources+`</resources></rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}
	const twice = `<ip address="10.0.0.1"/><ip address="10.0.0.1"/>`
	var many strings.Builder
	for i := range config.MaxIssues {
		fmt.Fprintf(&many, `<script name="s%d" file="/s" colour="red"/>`, i)
	}
	for _, tt := range []struct{ name, old, now, want string }{
		{"nothing", "", `<ip address="10.0.0.1"/>`, ""},
		{"an old fault, further down", twice, "\n\n" + twice, ""},
		{"the same fault with another value", `<ip address="x"/>`, `<ip address="x"/><ip address="y"/>`, "ip[2]"},
		{"the same fault above the old one", `<script name="a" file="/a" colour="red"/>`,
			`<script name="b" file="/b" colour="red"/><script name="a" file="/a" colour="red"/>`, "script[1]"},
		{"an old fault in a changed element", `<ip address="x"/>`, `<ip address="x" monitor_link="1"/>`, ""},
		{"beyond those that are shown", many.String(), many.String() + `<ip address="y"/>`, "/ip"},
	} {
		fault := edit.NewIssues(parse(tt.old), parse(tt.now), config.Options{}).Fault
		if (fault == nil) != (tt.want == "") || fault != nil && !strings.Contains(fault.Path, tt.want) {
			t.Errorf("%s: got %v, want a fault at %q", tt.name, fault, tt.want)
		}
	}
}

// A file with an illegal value still boots and can be edited, but no edit adds one.
func TestNewIssues_IllegalValues(t *testing.T) {
	t.Parallel()
	parse := func(body string) *xmldoc.Document {
		doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>`+
			`<clusternode name="a" nodeid="1"/></clusternodes>`+body+`</cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}
	const (
		service = `<rm><service name="s" %s><ip address="10.0.0.1"/></service></rm>`
		part    = `<rm><service name="s"><ip address="10.0.0.1" %s/></service></rm>`
		presets = `<rm><resource-defaults><service %s/></resource-defaults></rm>`
		fenced  = `<fence_daemon %s/>`
	)
	for _, tt := range []struct{ place, attr, allowed string }{
		{service, `max_restarts="-5"`, "a number that is not negative"},
		{service, `max_restarts="many"`, "a whole number"},
		{service, `max_restarts="9999999999"`, "a whole number"},
		{service, `max_restarts="0"`, ""},
		{service, `max_restarts=""`, ""},
		{service, `priority="-5"`, ""},
		{service, `autostart="flase"`, "1, yes"},
		{service, `autostart="Off"`, ""},
		{service, `recovery="reloacte"`, "relocate"},
		{service, `restart_expire_time="-5"`, "units"},
		{part, `sleeptime="10s"`, ""},
		{part, `sleeptime="1.5"`, "a whole number"},
		{part, `__max_failures="-1"`, "not negative"},
		{presets, `max_restarts="-5"`, "not negative"},
		{fenced, `override_time="-1"`, "not negative"},
		{fenced, `post_join_delay="-1"`, ""},
	} {
		old, now := parse(fmt.Sprintf(tt.place, "")), parse(fmt.Sprintf(tt.place, tt.attr))
		fault := edit.NewIssues(old, now, config.Options{}).Fault
		if (fault == nil) != (tt.allowed == "") || fault != nil && !strings.Contains(fault.Allowed, tt.allowed) {
			t.Errorf("%s: got %v, want it to allow %q", tt.attr, fault, tt.allowed)
		}
		if report := config.Validate(now, config.Options{}); !report.Valid() || !report.Joinable() {
			t.Errorf("%s: the file is refused: %v", tt.attr, report.Issues)
		}
		later := parse(fmt.Sprintf(tt.place, tt.attr) + `<totem token="20000"/>`)
		if fault := edit.NewIssues(now, later, config.Options{}).Fault; fault != nil {
			t.Errorf("%s: another edit is refused: %v", tt.attr, fault)
		}
	}
}
