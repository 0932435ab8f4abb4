package statuspage

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// TestAdvice: a page advises going on without a node only after a whole search that has found nothing.
func TestAdvice(t *testing.T) {
	t.Parallel()
	goOn, searched := regexp.MustCompile(`start --alone|fence confirm`), []string{"CNODE2"}
	for situation, change := range map[string]func(*Facts){
		"no quorum":       func(f *Facts) { f.Status.Quorate = false },
		"a start":         func(f *Facts) { f.Status.ConfigVersion = 0 },
		"no fence method": func(f *Facts) { f.Proofs[1] = api.ProofStatus{Name: "CNODE2"} },
		"fencing fails":   func(f *Facts) { f.History = []api.FenceOp{{Node: 2}} },
	} {
		for _, tc := range []struct {
			signs Signs
			// instead is "" if the page may advise it.
			instead string
		}{
			{Signs{Searched: searched}, ""},
			{Signs{Searched: searched, Found: []Sign{{"CNODE3", Active, "another"}}}, ""},
			{Signs{}, `"haobox status" shows whether`},
			{Signs{Gap: "it is being asked"}, "it is being asked"},
			{Signs{Searched: searched, Found: []Sign{{"CNODE2", Indirect, "it has power"}}}, "it has power"},
			{Signs{Searched: searched, Found: []Sign{{"CNODE2", Indirect, "weak"}, {"", Active, "strong"}}}, "strong"},
		} {
			f := well()
			f.Status.Nodes[1].Online, f.Nodes[1].State, f.Signs = false, api.NodeVictim, tc.signs
			f.Status.Services[1].State = api.ServiceRecovering
			f.Status.Services[1].Wait = api.Wait{For: api.WaitForOwner, On: "CNODE2"}
			change(&f)
			p := Judge(f)
			text, want := fmt.Sprint(p.Problems, p.Services), tc.instead == ""
			if goOn.MatchString(text) != want || p.Nodes[1].Silent != want || !strings.Contains(text, tc.instead) {
				t.Errorf("safety rule: %s, with %+v: %s", situation, tc.signs, text)
			}
		}
	}
}

// TestAdvice_AddressIsTaken: only the word of the fence device outweighs an address that answers.
func TestAdvice_AddressIsTaken(t *testing.T) {
	t.Parallel()
	node, ping := []string{"CNODE2"}, Sign{"CNODE2", Answering, "it answers"}
	for name, signs := range map[string]Signs{
		"":                      {Searched: node, Off: node, Found: []Sign{ping}},
		"no word of the device": {Searched: node, Found: []Sign{ping}},
		"its daemons answer":    {Searched: node, Off: node, Found: []Sign{ping, {"CNODE2", Active, "daemons"}}},
		"another sign":          {Searched: node, Off: node, Found: []Sign{ping, {"", Indirect, "a vote"}}},
		"an incomplete search":  {Off: node, Found: []Sign{ping}},
	} {
		f := well()
		f.Status.Quorate, f.Status.Nodes[1].Online, f.Signs = false, false, signs
		if text := fmt.Sprint(Judge(f).Problems); strings.Contains(text, "--confirm-off CNODE2") != (name == "") {
			t.Errorf("safety rule: %q: %s", name, text)
		}
	}
}

// Neither a healthy cluster nor a failover that is under way pays for a search.
func TestAwaited_Nobody(t *testing.T) {
	t.Parallel()
	for _, state := range []api.FenceState{api.NodeMember, api.NodeVictim, api.NodeOff} {
		f := well()
		f.Status.Nodes[1].Online, f.Nodes[1].State = state == api.NodeMember, state
		if got := f.Awaited(); got != nil {
			t.Errorf("%s: %v are searched for", state, got)
		}
	}
}
