package clusterops

import (
	"context"
	"errors"
	"strings"

	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
)

// ListSecrets is the handler of ListSecrets.
func (h Handlers) ListSecrets(ctx context.Context, _ rpc.None) (Secrets, error) {
	return h.exchangeSecrets(ctx, secrets.Change{})
}

// SetSecret is the handler of SetSecret.
func (h Handlers) SetSecret(ctx context.Context, in SecretValue) (Secrets, error) {
	return h.changeSecret(ctx, secrets.Change{Name: in.Name, Value: in.Value, Force: in.Force})
}

// RemoveSecret is the handler of RemoveSecret.
func (h Handlers) RemoveSecret(ctx context.Context, in SecretName) (Secrets, error) {
	return h.changeSecret(ctx, secrets.Change{Name: in.Name, Remove: true})
}

func (h Handlers) changeSecret(ctx context.Context, c secrets.Change) (Secrets, error) {
	if err := c.Check(); err != nil {
		return Secrets{}, rpc.Errorf(rpc.Invalid, "%v", err)
	}
	c.By = rpc.OriginOf(ctx).User
	return h.exchangeSecrets(ctx, c)
}

func (h Handlers) exchangeSecrets(ctx context.Context, c secrets.Change) (s Secrets, err error) {
	s.Inventory, s.Alone, err = daemon.ChangeSecret(ctx, h.Node.Node, c)
	if err != nil {
		return Secrets{}, err
	}
	if faults := s.Faults(); faults != nil {
		return s, errors.New("not all members have answered; " + strings.Join(faults, "; "))
	}
	return s, nil
}

// MemberSecrets is the SecretStore of the cluster of which this machine is a member.
type MemberSecrets struct {
	Node *configapply.Node
	// MayBeAlone accepts a change that only this node has.
	MayBeAlone bool
}

// Value implements SecretStore.
func (s MemberSecrets) Value(name string) string {
	value, _ := secrets.Read(s.Node.Env.FS, name) // Change fails too if the folder cannot be read.
	return value
}

// Change implements SecretStore.
func (s MemberSecrets) Change(ctx context.Context, c secrets.Change) error {
	inventory, alone, err := daemon.ChangeSecret(ctx, s.Node, c)
	switch {
	case err != nil:
		return err
	case alone && !s.MayBeAlone:
		return errors.New("only this node has it, because fenced is not running here; use another node")
	case inventory.Faults() != nil:
		return errors.New(strings.Join(inventory.Faults(), "; "))
	}
	return nil
}
