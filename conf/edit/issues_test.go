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
