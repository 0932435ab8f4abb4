//go:build linux

package luci

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/conf/resource"
)

func TestNewService_RepeatsOptions(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		typed field
		want  []string
	}{
		{field{Name: "resource", Kind: multiline, Value: "a,x=1 2\r\n \r\nb"}, []string{"a,x=1 2", "b"}},
		{field{Name: "unit", Value: "a, b c"}, []string{"a", "b", "c"}},
		{field{Name: "health-command", Value: "a b"}, []string{"a b"}},
	} {
		var want []service.Setting
		for _, value := range tt.want {
			want = append(want, service.Setting{Option: tt.typed.Name, Value: value})
		}
		if diff := cmp.Diff(want, settingsOf(&tt.typed)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.typed.Name, diff)
		}
	}
}

func TestForms_EachParameterHasOneField(t *testing.T) {
	t.Parallel()
	for _, rule := range resource.Builtin() {
		s := section{Fields: ruleFields(rule)}
		for _, p := range rule.Params {
			if f := s.get(p.Name); f.Attr == "" || f.Advanced && f.Required || len(s.Fields) != len(rule.Params) {
				t.Errorf("%s: %s has the field %+v among %d", rule.Type, p.Name, f, len(s.Fields))
			}
		}
	}
}
