package compare

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	exporter "github.com/haobox/haobox/applets/feature/pacemaker"
	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// trip is a cluster.conf, its export, and the import of that.
type trip struct {
	before, after *convert.Result
	exported      *cib.CIB
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// travel starts from a file in the testdata of the export. A CIB is imported first, and gives the trip its status.
func travel(t *testing.T, file string) trip {
	t.Helper()
	text := must(os.ReadFile(filepath.Join("..", "testdata", file)))(t)
	var guide *cib.CIB
	if filepath.Ext(file) == ".xml" {
		guide = must(cib.Parse(file, text))(t)
		text = convert.Import(guide, convert.Options{}).Conf
	}
	conf := config.Decode(must(config.Parse(file, text))(t))
	x := trip{exported: exportCIB(t, conf), before: &convert.Result{Conf: text, Members: map[string]convert.Member{}}}
	x.after = convert.Import(x.exported, convert.Options{})
	if x.after.Refused() {
		t.Fatalf("the import refuses the export:\n%s", x.after.Text())
	}
	// Resources keep their names, but services need not.
	set, _ := conf.Services(resource.Builtin())
	for _, top := range set.Tree {
		top.All(func(n *resource.Node) {
			for id, m := range x.after.Members {
				if m.Resource == n.ID() {
					x.before.Members[id] = convert.Member{Service: top.ID(), Resource: n.ID()}
					return
				}
			}
			if n.Resource.Rule.Type != "service" && n.Promotes() == "" {
				t.Fatalf("%s has not come back:\n%s", n.ID(), x.after.Conf)
			}
		})
	}
	for _, n := range x.exported.Nodes {
		if guide != nil {
			x.exported.Running, n.Transient = guide.Running, guide.Node(n.Name).Transient
		} else {
			n.Transient["master-state"] = assumedScore
		}
	}
	return x
}

// exportCIB returns the CIB of a new cluster that has got the export.
func exportCIB(t *testing.T, conf *config.Config) *cib.CIB {
	t.Helper()
	text := must(exporter.Export(conf, "pacemaker", exporter.Options{Secrets: true}))(t)
	root := xmldoc.NewElement("cib", "validate-with", "pacemaker-3.7")
	configuration := root.Append(must(xmldoc.Parse("export", []byte(text)))(t).Root.Clone())
	for _, name := range []string{"nodes", "constraints"} {
		if configuration.Child(name) == nil {
			configuration.Append(xmldoc.NewElement(name))
		}
	}
	nodes := configuration.Child("nodes")
	for _, n := range conf.Nodes {
		if !slices.ContainsFunc(nodes.Elements(), func(e *xmldoc.Element) bool { return e.Get("uname") == n.Name }) {
			nodes.Append(xmldoc.NewElement("node", "id", strconv.Itoa(n.ID), "uname", n.Name))
		}
	}
	return must(cib.Parse("export", xmldoc.New("", root).Bytes()))(t)
}

// TestRoundTrip asks our scheduler the questions of Check before an export, and after the import of that.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	for _, file := range []string{
		"services.conf", "conditions.conf", "guides/scratch.xml", "guides/paf.xml", "guides/apache.xml",
		"guides/nfs.xml", "guides/ensa1.xml", "guides/ensa2.xml",
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			x := travel(t, file)
			const now = 1_800_000_000
			before := must(newHaobox(x.exported.Nodes, x.before, x.exported.Running, now))(t)
			after := must(newHaobox(x.exported.Nodes, x.after, x.exported.Running, now))(t)
			start := before.placement(before.rest)
			if len(start) != len(x.before.Members) || len(start) == 0 {
				t.Fatalf("not all resources run: %v", start)
			}
			for _, q := range slices.DeleteFunc(ask(x.exported, x.after, start), question.lasts) {
				was, is := must(before.answer(q.event))(t), must(after.answer(q.event))(t)
				was.restarted, is.restarted = nil, nil // an export does not keep what restarts together
				for _, d := range differences(x.exported, was, is) {
					t.Errorf("if %s, %s: %s before, and %s after", q.text, d.Resource, d.Pacemaker, d.Haobox)
				}
			}
			if t.Failed() {
				t.Logf("before:\n%s\nafter:\n%s", x.before.Conf, x.after.Conf)
			}
		})
	}
}
