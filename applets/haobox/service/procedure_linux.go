// This file has what the long operations on a replicated database share: rolling restart, restore and upgrade. Such a
// database is two services. The clone runs a server on each node, and the role promotes one of them to the primary.

package service

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
)

// Procedure is the state that every long operation on a database has. Package longop runs the steps of such an
// operation, and saves the exported fields in its record, so that it can be resumed.
type Procedure struct {
	// Role is the service with <promote>, and Clone the one with the servers.
	Role  string `json:"role"`
	Clone string `json:"copies"`
	// By, Wait and Force are those of the Operator that has started it.
	By    string        `json:"by"`
	Wait  time.Duration `json:"wait"`
	Force bool          `json:"force,omitempty"`

	// Run is the operation that is executing the steps.
	Run *longop.Run `json:"-"`
}

// NewProcedure returns the state with which a long operation on a database begins.
func (o Operator) NewProcedure(role, clone string) Procedure {
	return Procedure{Role: role, Clone: clone, By: o.Options.By, Wait: o.Wait, Force: o.Options.Force}
}

// Name is that of the role, as people write it.
func (p *Procedure) Name() string { return ShortName(p.Role) }

// Operator returns the Operator with which a step starts, stops and changes services. It has the options of the person
// who began the operation, and its progress goes into the operation's record.
func (p *Procedure) Operator(ctx context.Context) Operator {
	change := clusterops.ChangeOptions{Force: p.Force, Reason: p.Run.Operation().Title}
	o := NewOperator(ctx, p.Run.Node, change, clusterops.Waiting{WaitSeconds: new(p.Wait.Seconds())})
	o.Options.By = p.By
	return o
}
