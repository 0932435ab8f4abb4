package statuspage

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
)

// KindDrillFailed is a step of a drill that has failed, and has not passed since.
const KindDrillFailed api.ProblemKind = "drill-failed"

// judgeDrills shows the results of the sites, and of the services that still exist.
func (p *Page) judgeDrills(f Facts) {
	for _, r := range f.Drills {
		again := fmt.Sprintf("--steps %s %s", r.Step, r.Service)
		if r.Step == api.DrillSite {
			again = "--site " + strings.TrimPrefix(r.Service, whatif.SitePrefix)
		} else if p.Complete && f.Status.Service(f.Status.FullName(r.Service)) == nil {
			continue
		}
		p.Drills = append(p.Drills, r)
		if !r.Passed {
			p.add(api.Problem{
				Level: api.LevelBad, Kind: KindDrillFailed, Object: r.Service, Since: r.Time,
				Text:   fmt.Sprintf("%s failed the %s step of a drill: %s", r.Service, r.Step, r.Detail),
				Remedy: fmt.Sprintf(`fix the cause, then run "haobox drill %s"`, again),
			})
		}
	}
}

// DrillLines says in a sentence for each drill what it has proven, and how long ago.
func (p *Page) DrillLines(v View) (lines []string) {
	at := map[string]int{}
	for _, r := range p.Drills {
		text := string(r.Step) + " passed"
		if !r.Passed {
			text = string(r.Step) + " failed"
		} else if r.Client != nil {
			text += " (outage " + r.Client.Outage() + ")"
		}
		drill := fmt.Sprint(r.Service, "\n", r.Time.UnixNano())
		if i, known := at[drill]; known {
			lines[i] = strings.TrimSuffix(lines[i], ".") + ", " + text + "."
			continue
		}
		at[drill] = len(lines)
		lines = append(lines, fmt.Sprintf("Drill of %s, %s ago: %s.", r.Service, v.ago(r.Time), text))
	}
	return lines
}
