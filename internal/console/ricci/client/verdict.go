package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Check returns what the cluster that runs on the node makes of a file. It changes nothing.
func (s *Session) Check(doc *xmldoc.Document) (p confchange.Plan, err error) {
	a, err := s.do(callLimit, checkRequest(doc))
	if err == nil {
		p, err = budgets[CheckConf].plan(a.Batch)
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
func (d *Dialer) Check(ctx context.Context, hosts []string, doc *xmldoc.Document) Verdict {
	plans := make([]confchange.Plan, len(hosts))
	silent := d.each(ctx, hosts, func(i int, s *Session) (err error) {
		plans[i], err = s.Check(doc)
		return err
	})
	return NewVerdict(hosts, plans, silent)
}

// NewVerdict sums up the answers of hosts. plans and silent are in the order of hosts.
func NewVerdict(hosts []string, plans []confchange.Plan, silent []error) Verdict {
	v := Verdict{Silent: silent}
	var refusals, reasons []string
	for i, p := range plans {
		if err := p.Err(); err != nil && !slices.Contains(reasons, err.Error()) {
			reasons, refusals = append(reasons, err.Error()), append(refusals, fmt.Sprintf("%v (says %s)", err, hosts[i]))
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
