package riccihost

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Check returns what the cluster that runs on the node makes of a file. It changes nothing.
func (s *Session) Check(doc *xmldoc.Document) (p confchange.Plan, err error) {
	_ = s.conn.SetDeadline(time.Now().Add(callLimit))
	a, err := s.do(client.CheckRequest(doc))
	if err == nil {
		p, err = client.PlanOf(a.Batch)
	}
	if err != nil {
		return p, fmt.Errorf("ask ricci on %s to check the file: %w", s.Host, err)
	}
	return p, nil
}

// Verdict is what hosts say about a file before any of them gets it.
type Verdict struct {
	// Silent has an error for each host that could not be asked, and nil for the others.
	Silent []error
	// Refusal is nil if no host refuses the file.
	Refusal error
	// Notes are those of confchange.Plan.
	Notes []string
	// Inactive are the hosts on which the cluster runs with another file.
	Inactive []string
}

// Check asks all hosts at the same time.
func (c *Client) Check(ctx context.Context, hosts []string, doc *xmldoc.Document) Verdict {
	plans, silent := inParallel(hosts, func(host string) (confchange.Plan, error) {
		return c.plan(ctx, host, func(s *Session) (confchange.Plan, error) { return s.Check(doc) })
	})
	return verdict(hosts, plans, silent)
}

func verdict(hosts []string, plans []confchange.Plan, silent []error) Verdict {
	v := Verdict{Silent: silent}
	var refusals, said []string
	for i, p := range plans {
		if err := p.Err(); err != nil && !slices.Contains(said, err.Error()) {
			said, refusals = append(said, err.Error()), append(refusals, fmt.Sprintf("%v (says %s)", err, hosts[i]))
		}
		if len(p.Differences) > 0 {
			v.Inactive = append(v.Inactive, hosts[i])
		}
		if v.Notes == nil {
			v.Notes = p.Notes()
		}
	}
	if refusals != nil {
		v.Refusal = errors.New("the running cluster cannot take it: " + strings.Join(refusals, "; "))
	}
	return v
}

// Reached returns the hosts that have answered.
func (v Verdict) Reached(hosts []string) (out []string) {
	for i, err := range v.Silent {
		if err == nil {
			out = append(out, hosts[i])
		}
	}
	return out
}
