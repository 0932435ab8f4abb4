package clusterops

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/haobox/haobox/conf/secrets"
)

// SecretStore has the named secrets of a cluster.
type SecretStore interface {
	// Value returns the value of a secret, or "" if there is none.
	Value(name string) string
	// Change sets or removes one on all members. The fence devices that use it try a new value first.
	Change(ctx context.Context, c secrets.Change) error
}

// NewSecrets are the named secrets that one change of cluster.conf has created. It never gives an existing secret
// another value. The active configuration needs the old value until the change is active, and again after "haobox
// config undo".
type NewSecrets struct{ names []string }

// Add gives a secret to all members, and returns how cluster.conf refers to it. If used has the name, or it is that of
// a secret with another value, Add appends a number to it: NAME-2, NAME-3 and so on.
func (n *NewSecrets) Add(ctx context.Context, store SecretStore, c secrets.Change, used []string) (string, error) {
	taken := func(name string) bool {
		value := store.Value(name)
		hasOtherValue := value != "" && value != c.Value
		return slices.Contains(used, name) || hasOtherValue
	}
	for base, i := c.Name, 2; taken(c.Name); i++ {
		c.Name = base + "-" + strconv.Itoa(i)
	}
	// The name is noted first, because a change that fails may still have reached some members.
	if store.Value(c.Name) == "" {
		n.names = append(n.names, c.Name)
	}
	if err := store.Change(ctx, c); err != nil {
		return "", fmt.Errorf("give all nodes the secret %s: %w", c.Name, err)
	}
	return secrets.Prefix + c.Name, nil
}

// Discard removes the secrets of a change that has failed. Once ctx has ended it removes none, because an interrupted
// change may still finish and need them.
func (n *NewSecrets) Discard(ctx context.Context, store SecretStore, by string) {
	for _, name := range n.names {
		if ctx.Err() != nil {
			return
		}
		// The cluster refuses this if the change has become active after all. Any other failure leaves an unused
		// secret.
		_ = store.Change(ctx, secrets.Change{Name: name, Remove: true, By: by})
	}
}
