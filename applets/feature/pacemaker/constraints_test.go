package pacemaker

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
)

// A score must count once where a combination holds, and nowhere else.
func TestDisjointCases(t *testing.T) {
	t.Parallel()
	conditions, err := resource.ParseConditions("any(a,!b) !any(a,b=x) all(!a,!b=x) !all(a=x,any(!b,a))")
	if err != nil {
		t.Fatal(err)
	}
	values := []string{"", "0", "1", "x"}
	for i := range len(values) * len(values) {
		n := &cib.Node{Attributes: map[string]string{}}
		for name, value := range map[string]string{"a": values[i%len(values)], "b": values[i/len(values)]} {
			if value != "" {
				n.Attributes[name] = value
			}
		}
		fails := func(e expression) bool {
			return !cib.Rule{Attribute: e.attribute, Operation: e.operation, Value: e.value}.Holds(n)
		}
		for _, c := range conditions {
			holding := slices.DeleteFunc(disjointCases(c),
				func(x []expression) bool { return slices.ContainsFunc(x, fails) })
			if len(holding) > 1 || len(holding) == 1 != c.Holds(n.Attribute) {
				t.Errorf("%s with %v: these hold: %v", c, n.Attributes, holding)
			}
		}
	}
}
