// This file lists and changes the named secrets, such as passwords, of which every member keeps a copy.

package clusterops

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
)

// ListSecrets reports which member has which secrets.
func (h Handlers) ListSecrets(ctx context.Context, _ rpc.None) (Secrets, error) {
	return h.exchangeSecrets(ctx, secrets.Change{})
}

// SetSecret stores a secret on all members.
func (h Handlers) SetSecret(ctx context.Context, in SecretValue) (Secrets, error) {
	if conf, err := localnode.RunningConfig(h.Node.Env); err == nil { // A secret may be set before there is a cluster.
		if name := qnetd.CertificateOf(conf); name != "" && slices.Contains(config.CertificateSecrets(name), in.Name) {
			return Secrets{}, rpc.Errorf(rpc.Invalid, "%s is a part of the quorum device's certificate; "+
				`"haobox quorum device add %s --renew" replaces that`, in.Name, conf.Qdevice.Host)
		}
	}
	return h.changeSecret(ctx, secrets.Change{Name: in.Name, Value: in.Value, Force: in.Force})
}

// RemoveSecret removes a secret from all members.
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

// exchangeSecrets makes a change on all members, and returns which of them has which secrets afterwards. The zero
// Change changes nothing, and only collects that list. If this node is not a member, only it takes part, and Alone is
// set. If some members do not answer, the list is returned together with the error.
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

// Value implements SecretStore. It returns "" for a secret that is missing or cannot be read.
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
