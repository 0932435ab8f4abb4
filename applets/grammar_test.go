package applets_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/applets/haobox/node/sharedstorage"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// everything has each element of the grammar, and each resource with an attribute that does nothing.
const everything = `<cluster name="c" config_version="1">
<cman><multicast/><altmulticast/></cman><totem token="30000"><interface/></totem>
<quorumd label="q"><heuristic program="true"/></quorumd><qdevice host="q"/>
<fence_daemon/><fence_xvmd/><group/><clvmd/><gfs_controld/><uidgid/><storage/>
<dlm><lockspace name="l"><master name="a"/></lockspace></dlm>
<logging><logging_daemon name="corosync" to_syslog="no"/>
<alert name="a" url="https://example.org/"><header name="h" value="v"/></alert><metrics/></logging>
<clusternodes>
<clusternode name="a" nodeid="1"><altname name="a2"/><fence><method name="m"><device name="d"/></method></fence>
</clusternode>
<clusternode name="b" nodeid="2"><altname name="b2"/><attribute name="site" value="east"/></clusternode>
</clusternodes>
<fencedevices><fencedevice name="d" agent="fence_x"/></fencedevices>
<rm>
<failoverdomains><failoverdomain name="d" ordered="1"><failoverdomainnode name="a"/><failoverdomainnode name="b"/>
</failoverdomain>
</failoverdomains>
<events><event name="n" class="node" node="a">final</event><event name="s" class="service">final</event></events>
<resources><fs name="f"/><clusterfs name="c"/><netfs name="n"/><nfsclient name="x"/></resources>
<service name="s" depend="vm:v" max_restarts="5">
<script name="s" file="/s" __independent_subtree="1" __max_restarts="5" __restart_expire_time="5" __max_failures="5"
 __failure_expire_time="5"><action name="status" interval="5"/></script><healthcheck/></service>
<vm name="v" depend="service:s" max_restarts="5"/>
</rm></cluster>`

// TestGrammar_EffectOrWarning: each attribute changes what a daemon is given, or the
// administrator is told that it does not. The test is here because it imports all readers of cluster.conf.
// Among the tests of package config, it would make Go compile each of them a second time.
func TestGrammar_EffectOrWarning(t *testing.T) {
	t.Parallel()
	rules := resource.Builtin()
	plain := effects(t, with(t, config.GrammarAttr{}, ""), rules)
	if again := effects(t, with(t, config.GrammarAttr{}, ""), rules); again != plain {
		t.Fatalf("one file has two effects:\n%s\n%s", plain, again)
	}
	code := source(t, "applets/rgmanager/agents/*.go") + source(t, "applets/rgmanager/agents/*/*.go") +
		source(t, "applets/rgmanager/catalog/*.go") + source(t, "applets/feature/postgres/*.go") +
		source(t, "applets/rgmanager/rivals/*.go") + source(t, "conf/resource/compare.go") +
		source(t, "conf/resource/service.go") + source(t, "conf/resource/relations.go") +
		source(t, "conf/resource/subdir.go") + source(t, "conf/resource/diskwarning.go")
	for _, a := range config.GrammarAttrs(rules) {
		if a.Rule != nil && reaches(a, rules, code) {
			continue
		}
		values := a.Values
		if values == nil {
			values = []string{"1", "2", "77", "fifo", "soft", "relocate"}
		}
		if !slices.ContainsFunc(values, func(v string) bool {
			doc := with(t, a, v)
			return warned(doc, a, rules) || effects(t, doc, rules) != plain
		}) {
			t.Errorf("%s of <%s> has no effect and no warning: give it one, or add it to ineffectiveAttrs",
				a.Name, a.Element)
		}
	}
}

// reaches reports whether a parameter of a resource has a reader: an agent that is not
// ours, code of ours that names it, or a resource that inherits it.
func reaches(a config.GrammarAttr, rules resource.Rules, code string) bool {
	if strings.HasPrefix(a.Name, "__") {
		return a.Element != "script" // all types have the same
	}
	if !slices.ContainsFunc(catalog.Kinds(), func(k agents.Kind) bool { return k.Type == a.Element }) {
		return true
	}
	for _, r := range rules {
		for _, p := range r.Params {
			if p.Inherit == a.Element+"%"+a.Name {
				return true
			}
		}
	}
	return strings.Contains(code, `"`+a.Name+`"`)
}

func source(t *testing.T, pattern string) (text string) {
	files, _ := filepath.Glob(pattern) // without any, the test fails
	for _, f := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		text += string(b)
	}
	return text
}

// with returns everything, with a value for an attribute.
func with(t *testing.T, a config.GrammarAttr, value string) *xmldoc.Document {
	doc, err := config.Parse("cluster.conf", []byte(everything))
	if err != nil {
		t.Fatal(err)
	}
	doc.Root.Walk(func(e *xmldoc.Element) {
		if e.Name == a.Element {
			e.SetAttr(a.Name, value)
		}
	})
	return doc
}

// warned reports whether the validator speaks of the attribute, or a join of its whole element.
func warned(doc *xmldoc.Document, a config.GrammarAttr, rules resource.Rules) bool {
	_, notes := corosyncconf.Translate(config.Decode(doc), corosyncconf.Options{})
	return slices.ContainsFunc(notes,
		func(n corosyncconf.Note) bool { return strings.HasPrefix(n.Text, a.Element+" is not used") }) ||
		slices.ContainsFunc(config.Validate(doc, config.Options{Rules: rules}).Issues, func(i config.Issue) bool {
			return strings.HasPrefix(i.Text, a.Name+" has no effect")
		})
}

// effects writes down what corosync, dlm_controld and our daemons get from a file, and the
// remarks of a join. For services it has what "haobox config explain" says that they do.
func effects(t *testing.T, doc *xmldoc.Document, rules resource.Rules) string {
	c := config.Decode(doc)
	corosync, notes := corosyncconf.Translate(c, corosyncconf.Options{HaveKey: true})
	disk, _, _ := quorumdisk.Prepare(c, 1) // a refusal shows in the result
	page := explain.New(doc, rules)
	withoutDisk := config.Decode(doc) // A layout has either the disk or the device.
	withoutDisk.Quorumd = nil
	all := []any{string(corosync), len(notes), sharedstorage.DLMWithFenced(c, ""), fencing.ConfigOf(c, 1),
		c.FenceDaemon.OverridePath, c.NamedSecrets(), withoutDisk.Layout(),
		disk, c.Logging("rgmanager"), c.RM, page.ClusterID, page.Nodes, page.Devices, page.Domains, page.Services}
	all = append(all, fmt.Sprint(c.Metrics()))
	for _, a := range c.Alerts() {
		a.Elem = nil
		all = append(all, fmt.Sprintf("%#v", a))
	}
	set := c.Set(rules.Clone())
	for _, e := range set.Events {
		e.Elem = nil
		all = append(all, e)
	}
	for _, top := range set.Tree {
		all = append(all, top.HealthCheck(), top.OpenPorts())
		top.All(func(n *resource.Node) {
			all = append(all, n.Actions, n.EnforceTimeouts, n.MaxFailures, n.FailureWindow)
		})
	}
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
