package statuspage

import (
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Remark says how the nodes of a service differ. It is not a problem, and does not affect the level of a page.
type Remark struct {
	Service string `json:"service"`
	// Differences has a clause for each file, account and package that differs.
	Differences []string `json:"differences"`
}

// Describe returns a summary of the remark, and what to do about it.
func (r Remark) Describe() (text, remedy string) {
	return api.DescribeDifferences(r.Service, r.Differences)
}

func (p *Page) addRemarks(st *api.Status) {
	for _, g := range st.Services {
		if len(g.Differences) > 0 {
			p.Remarks = append(p.Remarks, Remark{Service: shortName(g.ConfiguredName()), Differences: g.Differences})
		}
	}
}

// shownRemarks is how many remarks "haobox status" prints. Our choice: they must not push the problems off the screen.
const shownRemarks = 5

// remarksText prints the notes on fencing and the first remarks, after an empty line. It is "" if there are none.
func (p *Page) remarksText() (out string) {
	if len(p.FencingNotes)+len(p.Remarks) == 0 {
		return ""
	}
	for _, note := range p.FencingNotes {
		out += note + "\n"
	}
	for _, r := range p.Remarks[:min(len(p.Remarks), shownRemarks)] {
		text, remedy := r.Describe()
		out += fmt.Sprintf("Remark: %s; %s.\n", text, remedy)
	}
	if more := len(p.Remarks) - shownRemarks; more > 0 {
		out += fmt.Sprintf("\"haobox doctor\" lists the differences of %s.\n", phrase.Count(more, "other service"))
	}
	return "\n" + out
}
