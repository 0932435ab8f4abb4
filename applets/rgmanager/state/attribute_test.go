package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

func setting(node, name, value string, lifetime api.Lifetime) SetAttribute {
	return SetAttribute{Attribute: api.Attribute{Node: node, Name: name, Value: value, Lifetime: lifetime}}
}

func deleting(q SetAttribute) SetAttribute {
	q.Delete = true
	return q
}

// Each request meets the attribute x of lnx1, which has the value 1 in both lifetimes and was set in the same second.
func TestAttribute_Requests(t *testing.T) {
	t.Parallel()
	type list = []api.Attribute
	x := func(value string, lifetime api.Lifetime) api.Attribute {
		return api.Attribute{Node: "lnx1", Name: "x", Value: value, Lifetime: lifetime}
	}
	untilReboot, forever := x("1", api.UntilReboot), x("1", api.Forever)
	both := list{untilReboot, forever}
	longest := strings.Repeat("v", resource.MaxAttributeValue)
	for _, c := range []struct {
		name    string
		request SetAttribute
		result  api.Result
		all     list
		saved   bool
	}{
		{"a new value", setting("lnx1", "x", "2", api.Forever), api.ResultOK,
			list{untilReboot, x("2", api.Forever)}, true},
		{"the same value", setting("lnx1", "x", "1", api.Forever), api.ResultOK, both, false},
		{"until a boot", setting("lnx1", "x", longest, api.UntilReboot), api.ResultOK,
			list{x(longest, api.UntilReboot), forever}, false},
		{"of the cluster", setting("", "y", "2", api.Forever), api.ResultOK,
			list{{Name: "y", Value: "2", Lifetime: api.Forever}, untilReboot, forever}, true},
		{"a deletion", deleting(setting("lnx1", "x", "1", api.Forever)), api.ResultOK, list{untilReboot}, true},
		{"nothing to delete", deleting(setting("lnx1", "y", "1", api.Forever)), api.ResultOK, both, false},
		{"the cluster has no boot", setting("", "y", "2", api.UntilReboot), api.ResultInvalid, both, false},
		{"a lifetime of cluster.conf", setting("lnx1", "y", "2", api.Configured), api.ResultInvalid, both, false},
		{"an unknown node", setting("lnx9", "y", "2", api.Forever), api.ResultNoNode, both, false},
		{"a bad name", setting("lnx1", "a b", "2", api.Forever), api.ResultInvalid, both, false},
		{"a long value", setting("lnx1", "y", longest+"v", api.Forever), api.ResultInvalid, both, false},
		{"an empty value", setting("", "y", "", api.Forever), api.ResultOK,
			list{{Name: "y", Lifetime: api.Forever}, untilReboot, forever}, true},
	} {
		w := newWorld(t)
		w.request(Standby{Node: 3}) // a setting of another kind
		w.request(setting("lnx1", "x", "1", api.UntilReboot))
		w.request(setting("lnx1", "x", "1", api.Forever))
		w.st.out.SettingsChanged = false
		result := w.st.Attributes.set(c.request)
		if result != c.result || w.st.out.SettingsChanged != c.saved {
			t.Errorf("%s: %v, to be saved: %t", c.name, result, w.st.out.SettingsChanged)
		}
		if diff := diffFields(c.all, w.st.Attributes.All()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func TestAttribute_Configured(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.Policy.Nodes[0].Attributes = []config.Arg{{Name: "a", Value: "1"}, {Name: "b", Value: "2"}}
	if value, set := w.st.Attributes.Value(1, "b"); value != "2" || !set || len(w.st.Attributes.All()) != 2 {
		t.Errorf("b is %q, of %v", value, w.st.Attributes.All())
	}
	w.request(setting("", "c", "3", api.Forever))
	w.request(deleting(setting("", "c", "3", api.Forever)))
	if value, set := w.st.Attributes.Value(1, "c"); value != "" || set {
		t.Errorf("a deleted attribute is %q", value)
	}
}

func TestAttribute_Room(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	// It does not count.
	w.st.Attributes.transient.Merge(Setting{Name: "lnx3", What: SettingStandby, On: true, MadeAt: 1})
	for i := range maxAttributes - 1 {
		w.st.Attributes.transient.Merge(Setting{Name: fmt.Sprintf("lnx2/a%04d", i), What: SettingAttribute, On: true,
			MadeAt: 1})
	}
	x, y := setting("lnx1", "x", "1", api.UntilReboot), setting("lnx1", "y", "1", api.UntilReboot)
	for i, c := range []struct {
		request SetAttribute
		want    api.Result
	}{
		{x, api.ResultOK}, {y, api.ResultFail}, {x, api.ResultOK}, {deleting(y), api.ResultOK},
		{deleting(x), api.ResultOK}, {y, api.ResultOK},
	} {
		if got := w.st.Attributes.set(c.request); got != c.want {
			t.Errorf("request %d: %v, want %v", i, got, c.want)
		}
	}
}

func TestAttribute_KeepsAnEarlierChangeDue(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.out.SettingsChanged = true
	w.st.Attributes.set(setting("lnx1", "x", "1", api.UntilReboot))
	if !w.st.out.SettingsChanged {
		t.Error("the settings would not be saved")
	}
}
