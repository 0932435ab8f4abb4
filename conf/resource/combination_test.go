package resource

import (
	"strings"
	"testing"
)

func TestCombination_Holds(t *testing.T) {
	t.Parallel()
	node := func(name string) (string, bool) {
		v, set := map[string]string{"on": "1", "off": "0", "site": "east"}[name]
		return v, set
	}
	for word, want := range map[string]bool{
		"any(off,on)": true, "any(off,unset)": false, "!any(off,unset)": true, "all(on,!off)": true,
		"all(on,site=west)": false, "!all(on,site=west)": true, "all(site=east,any(off,!unset))": true,
		"any(!all(on,site=east),off)": false,
	} {
		all, err := ParseConditions(word)
		if err != nil || len(all) != 1 || all[0].String() != word || all[0].Holds(node) != want {
			t.Errorf("%s: %v, %v; want %t", word, all, err, want)
		}
	}
}

func TestCombination_Malformed(t *testing.T) {
	t.Parallel()
	for _, word := range []string{
		"any()", "any(a)", "any(a,)", "any(a,b", "any(a,b))", "any(a,b)c", "none(a,b)", "any(a,service:db)",
		"any(a,all(b,c)", "any(a=),b=()", "any(a,b)=1", "any(" + strings.Repeat("a,", MaxCombined) + "b)",
	} {
		if all, err := ParseConditions(word); err == nil {
			t.Errorf("%s is taken as %v", word, all)
		}
	}
}
