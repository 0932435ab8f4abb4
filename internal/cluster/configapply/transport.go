// This file takes other nodes through three stages: check a file, store it, and activate it.
// It works on any machine, also outside the cluster.

package configapply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Transport reaches a node by its name, and has it call a method of its Node. There is one for ricci's
// protocol, and one for the node API. The methods are called for several hosts at the same time.
type Transport interface {
	// Plan calls Node.Plan.
	Plan(ctx context.Context, host string, doc *xmldoc.Document) (confchange.Plan, error)
	// Store calls Node.Store.
	Store(ctx context.Context, host string, doc *xmldoc.Document) error
}

// TransportFactory makes a Transport that reaches only the nodes of the named cluster.
type TransportFactory func(cluster string) Transport

// Activator has a node call Node.Activate.
type Activator interface {
	// Activate reports whether the host has activated the version for all members: on the embedded engine, each
	// node does it for itself. An error that wraps cluster.ErrNotRunning lets ActivateOn try the next host.
	Activate(ctx context.Context, host string, version int) (everywhere bool, err error)
}

// CheckResults is what hosts say about a file before any of them gets it. Plans and Errors are in the order of Hosts.
type CheckResults struct {
	Hosts []string
	Plans []confchange.Plan
	// Errors has an error for each host that could not be asked, and nil for the others.
	Errors []error
}

// CheckOn asks all hosts what their running cluster makes of a file. It changes nothing.
func CheckOn(ctx context.Context, t Transport, hosts []string, doc *xmldoc.Document) CheckResults {
	v := CheckResults{Hosts: hosts, Plans: make([]confchange.Plan, len(hosts))}
	v.Errors = inParallel(hosts, func(i int, host string) (err error) {
		v.Plans[i], err = t.Plan(ctx, host, doc)
		return err
	})
	return v
}

// Refusal returns why hosts refuse the file, or nil if none does. Each reason is given once. Even if each host accepts
// the file, it is refused when they disagree on the new address of a node (CheckMoves).
func (v CheckResults) Refusal() error {
	var reasons, texts []string
	for i, plan := range v.Plans {
		err := plan.Err()
		if err != nil && !slices.Contains(reasons, err.Error()) {
			reasons = append(reasons, err.Error())
			texts = append(texts, fmt.Sprintf("%v (reported by %s)", err, v.Hosts[i]))
		}
	}
	if texts == nil {
		return confchange.CheckMoves(v.Hosts, v.Plans)
	}
	return errors.New("the running cluster cannot accept it: " + strings.Join(texts, "; "))
}

// Notes returns the notes of the first plan that has any.
func (v CheckResults) Notes() []string {
	for _, plan := range v.Plans {
		notes := plan.Notes()
		if notes != nil {
			return notes
		}
	}
	return nil
}

// RunningAnotherFile returns the hosts on which the cluster runs with another file.
func (v CheckResults) RunningAnotherFile() (hosts []string) {
	for i, plan := range v.Plans {
		if len(plan.Differences) > 0 {
			hosts = append(hosts, v.Hosts[i])
		}
	}
	return hosts
}

// Reached returns the hosts that have answered.
func (v CheckResults) Reached() []string { return succeeded(v.Hosts, v.Errors) }

// StoreOn gives a file to all hosts. It returns those that have it now, and an error or nil for each host.
func StoreOn(ctx context.Context, t Transport, hosts []string, doc *xmldoc.Document) (stored []string, errs []error) {
	errs = inParallel(hosts, func(_ int, host string) error { return t.Store(ctx, host, doc) })
	return succeeded(hosts, errs), errs
}

// ActivateOn asks one host after the other to activate a version, until one has done it for all members.
// stopped has the errors of the hosts on which no cluster runs.
func ActivateOn(ctx context.Context, a Activator, hosts []string, version int) (stopped []error, err error) {
	for _, host := range hosts {
		everywhere, err := a.Activate(ctx, host, version)
		switch {
		case errors.Is(err, cluster.ErrNotRunning):
			stopped = append(stopped, err)
		case err != nil || everywhere:
			return stopped, err
		}
	}
	return stopped, nil
}

// NodeNames returns the names of all nodes of a configuration.
func NodeNames(conf *config.Config) (names []string) {
	for _, n := range conf.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// inParallel calls f for all hosts at the same time, and returns the results in their order.
func inParallel(hosts []string, f func(i int, host string) error) []error {
	return parallel.Run(len(hosts), func(i int) error { return f(i, hosts[i]) })
}

func succeeded(hosts []string, errs []error) (names []string) {
	for i, err := range errs {
		if err == nil {
			names = append(names, hosts[i])
		}
	}
	return names
}
