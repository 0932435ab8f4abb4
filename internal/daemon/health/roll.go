package health

import (
	"fmt"

	"github.com/haobox/haobox/internal/api"
)

// The kinds of problems of "haobox roll".
const (
	KindRolling     api.ProblemKind = "rolling"
	KindRollStopped api.ProblemKind = "roll-stopped"
)

// RollRemedy says how to go on after a roll has stopped.
const RollRemedy = `"haobox roll --resume" goes on, and "haobox roll --abort" gives up`

// judgeRoll shows a roll that has not ended.
func (p *Page) judgeRoll(r *api.Roll) {
	if !r.Unfinished() || r.Current() == nil {
		return
	}
	n := r.Current()
	x := api.Problem{
		Level: api.LevelBusy, Kind: KindRolling, Since: r.Began,
		Text:   fmt.Sprintf("the roll that %s has begun is at %s, in the step %s", r.By, n.Name, n.Step),
		Remedy: `"haobox roll --wait" shows its progress`,
	}
	if r.State == api.RollStopped {
		x = api.Problem{
			Level: api.LevelBad, Kind: KindRollStopped, Remedy: RollRemedy,
			Text: fmt.Sprintf("the roll has stopped at %s: %s", n.Name, r.Fault),
		}
	} else if r.Fault != "" { // That may take minutes, and the alert must not wait.
		x = api.Problem{
			Level: api.LevelBad, Kind: KindRollStopped, Remedy: x.Remedy,
			Text: fmt.Sprintf("the roll is stopping at %s: %s", n.Name, r.Fault),
		}
	}
	p.add(x)
}
