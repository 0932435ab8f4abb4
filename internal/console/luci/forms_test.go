//go:build linux

package luci

import (
	"testing"

	"github.com/haobox/haobox/internal/config/resource"
)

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
