//go:build linux

package ondemand

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// ProofOrder asks a node to prove now that it could fence others. A proof is the result of a test in which the node
// queries the fence devices of another, without switching anything off.
type ProofOrder struct {
	Nodes []string `json:"nodes"`
	// Insist says that a person has corrected a fault and wants it tested now, even with a password that was refused.
	// [CheckOptions] lists the effects.
	Insist bool `json:"insist,omitempty"`
}

// Prove carries out an order. It returns nil when all members have the new proofs, whatever those say. It
// returns ErrGaveWay if the test has yielded to a real fencing.
func Prove(ctx context.Context, env platform.Env, conf *config.Config, drivers guestwatch.Set, o ProofOrder) error {
	checker := NewChecker(env, conf, CheckOptions{Drivers: drivers, Insist: o.Insist})
	var nodes []config.Node
	for _, name := range o.Nodes {
		node := conf.Node(name)
		if node == nil {
			return fmt.Errorf("the running configuration has no node %s", name)
		}
		nodes = append(nodes, *node)
	}
	// The checker sends each result to fenced, which shares it with the members, so only the error matters here.
	_, err := checker.checkNodes(ctx, nodes)
	switch {
	// The checker cancels itself when a node must be fenced.
	case errors.Is(err, context.Canceled) && ctx.Err() == nil:
		return ErrGaveWay
	case err != nil:
		return fmt.Errorf("ask the fence devices: %w", err)
	case checker.RecordErr() != nil:
		return fmt.Errorf("send the results to fenced: %w", checker.RecordErr())
	}
	return nil
}
