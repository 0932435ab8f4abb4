package convert_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker"
	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cib"
)

// shape is a kind of CIB that can have any size. In the texts, {i} is the number of a unit, {j} the next number, and
// {n} one of the 16 nodes.
type shape struct {
	name string
	// resources and constraints are repeated for each unit. Constraints that name {j} are left out for the last one.
	resources, constraints string
	// sets is one more constraint, in which {a} stands for references to the resource a of all units.
	sets, properties string
	// pairs says that the job itself grows with the square of the units.
	pairs bool
}

const (
	unitA = `<primitive id="a{i}" class="systemd" type="a{i}"/>`
	unitB = `<primitive id="b{i}" class="systemd" type="b{i}"/>`
	aside = `<rsc_colocation id="c{i}" rsc="a{i}" with-rsc="b{i}" score="-INFINITY"/>`
)

var shapes = []shape{
	{name: "groups", constraints: `<rsc_location id="l{i}" rsc="g{i}" node="{n}" score="100"/>`,
		resources: `<group id="g{i}"><primitive id="ip{i}" class="ocf" provider="heartbeat" type="IPaddr2">
			<instance_attributes id="ip{i}-ia"><nvpair id="ip{i}-ip" name="ip" value="fd00::{i}"/>
			</instance_attributes><operations><op id="ip{i}-m" name="monitor" interval="20s" timeout="40s"/>
			</operations></primitive>` + unitA + unitB + `</group>`},
	{name: "colocated", resources: unitA + unitB,
		constraints: `<rsc_colocation id="c{i}" rsc="b{i}" with-rsc="a{i}" score="INFINITY" influence="false"/>
			<rsc_order id="o{i}" first="a{i}" then="b{i}"/>`},
	{name: "chain", resources: unitA, constraints: `<rsc_order id="o{i}" first="a{i}" then="a{j}"/>`},
	{name: "reversed-chain", resources: unitA, constraints: `<rsc_order id="o{i}" first="a{j}" then="a{i}"/>`},
	{name: "clones",
		resources: `<clone id="k{i}"><meta_attributes id="k{i}-m"><nvpair id="k{i}-p" name="promotable" value="1"/>
			</meta_attributes><primitive id="d{i}" class="ocf" provider="pacemaker" type="Stateful"/></clone>` + unitA,
		constraints: `<rsc_colocation id="c{i}" rsc="a{i}" with-rsc="k{i}" with-rsc-role="Promoted" score="INFINITY"/>
			<rsc_order id="o{i}" first="k{i}" first-action="promote" then="a{i}" then-action="start"/>`},
	{name: "rules", resources: unitA, constraints: `<rsc_location id="l{i}" rsc="a{i}">
			<rule id="r{i}" score="-INFINITY"><expression id="e{i}" attribute="pingd" operation="not_defined"/></rule>
			</rsc_location>`},
	{name: "opt-in", resources: unitA, properties: `<nvpair id="p" name="symmetric-cluster" value="false"/>`,
		constraints: `<rsc_location id="l{i}" rsc="a{i}" node="{n}" score="{j}"/>
			<rsc_location id="m{i}" rsc="a{i}" node="n1" score="50"/>`},
	{name: "hand-overs", resources: unitA + unitB, constraints: aside +
		`<rsc_order id="o{i}" first="a{i}" first-action="stop" then="b{i}" then-action="start"/>`},
	{name: "priorities", resources: `<primitive id="a{i}" class="systemd" type="a{i}"><utilization id="u{i}">
			<nvpair id="u{i}-c" name="cpu" value="1"/></utilization><meta_attributes id="m{i}">
			<nvpair id="m{i}-p" name="priority" value="{i}"/></meta_attributes></primitive>`},
	{name: "ordered-set", resources: unitA,
		sets: `<rsc_order id="o"><resource_set id="s">{a}</resource_set></rsc_order>`},
	{name: "colocated-set", resources: unitA,
		sets: `<rsc_colocation id="c" score="INFINITY"><resource_set id="s">{a}</resource_set></rsc_colocation>`},
	{name: "kept-apart", resources: unitA, pairs: true,
		sets: `<rsc_colocation id="c" score="-INFINITY"><resource_set id="s">{a}</resource_set></rsc_colocation>`},
}

// xml returns a CIB with a number of units, or fewer if the job grows with their pairs: a size of 1000 has ten times
// the work of 100.
func (s shape) xml(size int) []byte {
	units := size
	if s.pairs {
		for units = 2; units*(units-1)/2 < 10*size; {
			units++
		}
	}
	var nodes, hosts, resources, constraints, refs strings.Builder
	for k := 1; k <= 16; k++ {
		fmt.Fprintf(&nodes, `<node id="%d" uname="n%[1]d"/>`, k)
		fmt.Fprintf(&hosts, "n%d:N%[1]d;", k)
	}
	for i := range units {
		unit := strings.NewReplacer("{i}", fmt.Sprint(i), "{j}", fmt.Sprint(i+1), "{n}", fmt.Sprint("n", i%16+1))
		resources.WriteString(unit.Replace(s.resources))
		refs.WriteString(unit.Replace(`<resource_ref id="a{i}"/>`))
		if i+1 < units || !strings.Contains(s.constraints, "a{j}") {
			constraints.WriteString(unit.Replace(s.constraints))
		}
	}
	return fmt.Appendf(nil, `<cib validate-with="pacemaker-3.9"><configuration><crm_config>
		<cluster_property_set id="ps">%s</cluster_property_set></crm_config><nodes>%s</nodes><resources>
		<primitive id="zvm" class="stonith" type="fence_zvmip"><instance_attributes id="z">
		<nvpair id="z1" name="ip" value="192.0.2.1"/><nvpair id="z2" name="pcmk_host_map" value="%s"/>
		</instance_attributes></primitive>%s</resources><constraints>%s%s</constraints></configuration></cib>`,
		s.properties, &nodes, &hosts, &resources, &constraints, strings.ReplaceAll(s.sets, "{a}", refs.String()))
}

// conversions returns the import of a CIB, and the export of its result, by their names.
func conversions(t testing.TB, text []byte) map[string]func() {
	var conf []byte
	importCIB := func() {
		c, err := cib.Parse("cib.xml", text)
		if err != nil {
			t.Fatal(err)
		}
		conf = convert.Import(c, convert.Options{}).Conf
	}
	importCIB()
	return map[string]func(){"import": importCIB, "export": func() {
		doc, err := config.Parse("cluster.conf", conf)
		if err == nil {
			_, err = pacemaker.Export(config.Decode(doc), "pacemaker", pacemaker.Options{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}}
}

// TestImport_Growth: ten times the job takes at most twelve times the allocations, there and back.
func TestImport_Growth(t *testing.T) {
	for _, s := range shapes {
		small, large := conversions(t, s.xml(30)), conversions(t, s.xml(300))
		for name := range small {
			few, many := testing.AllocsPerRun(1, small[name]), testing.AllocsPerRun(1, large[name])
			if many > 12*few {
				t.Errorf("%s of %s: %.0f allocations, and %.0f at ten times the size", name, s.name, few, many)
			}
		}
	}
}

// BenchmarkWidth imports each shape at two sizes, and exports the result.
func BenchmarkWidth(b *testing.B) {
	for _, name := range []string{"import", "export"} {
		for _, s := range shapes {
			for _, size := range []int{100, 1000} {
				b.Run(fmt.Sprintf("%s/%s/%d", name, s.name, size), func(b *testing.B) {
					run := conversions(b, s.xml(size))[name]
					b.ReportAllocs()
					for b.Loop() {
						run()
					}
				})
			}
		}
	}
}
