// This file has what the long operations on a replicated database share: rolling restart, restore and upgrade. Such a
// database is two services. The clone runs a server on each node, and the role promotes one of them to the primary.

package service

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/api"
)

// procedure is the state that every long operation on a database has. Package longop runs the steps of such an
// operation, and saves the exported fields in its record, so that it can be resumed.
type procedure struct {
	// Role is the service with <promote>, and Clone the one with the servers.
	Role  string `json:"role"`
	Clone string `json:"copies"`
	// By, Wait and Force are those of the Operator that has started it.
	By    string        `json:"by"`
	Wait  time.Duration `json:"wait"`
	Force bool          `json:"force,omitempty"`

	// run is the operation that is executing the steps. It is not saved.
	run *longop.Run
	// result is set by the last step.
	result Result
}

func (o Operator) newProcedure(role, clone string) procedure {
	return procedure{Role: role, Clone: clone, By: o.Options.By, Wait: o.Wait, Force: o.Options.Force}
}

func (p *procedure) name() string { return shortName(p.Role) }

// operator returns the Operator with which a step starts, stops and changes services. It has the options of the person
// who began the operation, and its progress goes into the operation's record.
func (p *procedure) operator(ctx context.Context) Operator {
	change := clusterops.ChangeOptions{Force: p.Force, Reason: p.run.Operation().Title}
	o := NewOperator(ctx, p.run.Node, change, clusterops.Waiting{WaitSeconds: new(p.Wait.Seconds())})
	o.Options.By = p.By
	return o
}

// lookAtRole returns the status of the cluster and of the role. Without an error, the role's Replication is not nil.
func (p *procedure) lookAtRole(ctx context.Context) (*api.Status, *api.Service, error) {
	st, role, err := p.operator(ctx).serviceStatus(ctx, p.Role)
	if err == nil && role.Replication == nil {
		err = notARole(st, role)
	}
	return st, role, err
}

// proveRole waits until the role runs and serves, on any node. It stores the result of the operation, which counts as
// a change.
func (p *procedure) proveRole(ctx context.Context) (err error) {
	p.result, err = p.operator(ctx).proveRunning(ctx, p.Role, anyNode, didChange)
	return err
}
