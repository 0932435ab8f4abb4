package zvm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

// verify lets a core whose members have all said "off" ask its questions. It gets the answers in
// turn; nil is silence. The result has the questions, the waits and the outcome.
func verify(c *Core, answers []*Answer) string {
	now := time.Unix(1000, 0)
	c.begunAt = now
	c.startVerify(now)
	var trace []string
	for acts := c.Step(now, nil); acts.Done == nil; {
		var a *Answer
		for _, call := range acts.Calls {
			trace = append(trace, fmt.Sprintf("%s@%d", strings.TrimPrefix(call.Function, "Image_"), call.Member+1))
			if len(answers) == 0 || len(c.Step(now, nil).Calls) > 0 || c.done != nil {
				return strings.Join(trace, " ") + " ..."
			}
			if answers[0] != nil {
				x := *answers[0]
				x.ID, a = call.ID, &x
			}
			answers = answers[1:]
		}
		if a == nil {
			trace, now = append(trace, acts.Wake.Sub(now).String()), acts.Wake
		}
		acts = c.Step(now, a)
	}
	if c.done.Err != nil {
		return strings.Join(trace, " ") + ": " + c.done.Err.Detail
	}
	return strings.Join(trace, " ") + ": off"
}

func TestVerify(t *testing.T) {
	t.Parallel()
	code := func(ret, reason int, names ...string) *Answer {
		return &Answer{Return: ret, Reason: reason, Names: names}
	}
	ssi := func(ret int, systems ...string) *Answer {
		a := code(ret, 0)
		for _, s := range systems {
			a.SSI.Members = append(a.SSI.Members, smapi.SSIMember{System: s, State: "Joined"})
		}
		return a
	}
	alone, inactive, forbidden, lost := code(4, 3008), code(200, 12), code(100, 16), &Answer{Err: errLost}
	const (
		one              = "SSI_Query@1 Recycle@1"
		entry            = one + " Name_Query_DM@1 Query_DM@1"
		thrice           = "SSI_Query@1 500ms SSI_Query@1 500ms SSI_Query@1"
		missing, unknown = ": z/VM has no guest",
			": guest CNODE1 is not active, and z/VM does not say whether it exists"
		elsewhere = ": guest CNODE1 is not active here, but it can run on another member"
		perhaps   = ": guest CNODE1 is not active here, and it is not known whether other z/VM systems " +
			"can run it: "
	)
	excused := func(c *Core) { c.members[0].excused = true }
	type answers = []*Answer
	for _, tc := range []struct {
		name    string
		members int
		change  func(c *Core)
		answers answers
		want    string
	}{
		{"a z/VM without SSI_Query", 1, nil, answers{code(900, 12), inactive}, one + ": off"},
		{"two systems that stand alone", 2, nil, answers{alone, alone, inactive},
			"SSI_Query@1 SSI_Query@2 Recycle@1: off"},
		{"one cluster", 2, nil, answers{ssi(0, "A", "B"), inactive}, one + ": off"},
		{"a cluster and another system", 3, nil, answers{ssi(0, "A", "B"), ssi(0, "A", "B"), alone, inactive},
			"SSI_Query@1 SSI_Query@2 SSI_Query@3 Recycle@1: off"},
		{"a system, and one member of a cluster", 2, nil, answers{alone, ssi(0, "A", "B")},
			"SSI_Query@1 SSI_Query@2" + elsewhere},
		{"a missing member that is not down", 1, func(c *Core) { c.plan.Unreachable = UnreachableDown },
			answers{ssi(0, "A", "B")},
			"SSI_Query@1" + elsewhere},
		{"an excused member", 2, excused, answers{alone, inactive}, "SSI_Query@2 Recycle@2: off"},
		{"it has joined since", 2, excused, answers{ssi(0, "A", "B")},
			"SSI_Query@2" + elsewhere + " of the SSI cluster (A, B): a member that does not answer is no longer down"},
		{"nobody says again that it is down", 2, excused, answers{forbidden, forbidden, forbidden},
			strings.ReplaceAll(thrice, "@1", "@2") + perhaps},
		{"another system has answered in a member's place", 3, excused, answers{ssi(0, "A", "B"), alone},
			"SSI_Query@2 SSI_Query@3" + elsewhere},
		{"a guest that was seen to cycle", 1, func(c *Core) { c.seenOn, c.members[0].recycle.proven = true, true },
			nil, ": off"},
		{"a cluster without members, or with an error", 1, nil, answers{ssi(0), ssi(8, "A"), ssi(0)},
			thrice + perhaps + "SMAPI SSI_Query"},
		{"each member has its own tries", 2, nil, answers{lost, lost, alone, lost, alone, inactive},
			thrice + " SSI_Query@2 500ms SSI_Query@2 Recycle@1: off"},
		{"silence", 1, nil, answers{nil, alone, nil}, "SSI_Query@1 10s 500ms SSI_Query@1 Recycle@1 10s: "},
		{"Image_Recycle finds it logging off", 1, nil, answers{alone, code(200, 16)},
			one + ": guest CNODE1 was logged on"},
		{"or active", 1, nil, answers{alone, code(200, 8)}, one + ": guest CNODE1 was logged on"},
		{"a list that comes with an error", 1, nil, answers{alone, forbidden, code(8, 0, "CNODE1"), lost},
			entry + unknown},
		{"also without the guest", 1, nil, answers{alone, forbidden, code(8, 0, "OTHER"), code(0, 0)},
			entry + ": off"},
		{"a silent directory", 1, nil, answers{alone, forbidden, nil},
			one + " Name_Query_DM@1 10s" + unknown},
		{"an empty list", 1, nil, answers{alone, forbidden, code(0, 0), code(400, 4)}, entry + missing},
		{"no entry", 1, nil, answers{alone, forbidden, forbidden, code(200, 4)}, entry + missing},
	} {
		c := NewCore(newWorld(make([]power, tc.members)...).plan("off"), &agentproto.Ledger{Now: time.Now})
		for i := range c.members {
			c.members[i].power, c.members[i].answered = guestOff, true
		}
		if tc.change != nil {
			tc.change(c)
		}
		if got := verify(c,
			tc.answers); !strings.HasPrefix(got, tc.want) || tc.name == "silence" && c.done.Err == nil {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
	}
}

// A reboot goes on without a proof, and leaves it to Image_Activate.
func TestVerify_Assumed(t *testing.T) {
	t.Parallel()
	c := NewCore(newWorld(powerOff).plan("reboot"), &agentproto.Ledger{Now: time.Now})
	c.existenceUnproven()
	if c.verification.assumption == "" || c.done != nil {
		t.Errorf("%+v, %+v", c.verification, c.done)
	}
}
