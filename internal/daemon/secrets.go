//go:build linux

package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

// noticeLimit bounds the notice to fenced, which only has to read the stored secrets again. Our choice.
const noticeLimit = 3 * time.Second

// tellFenced makes fenced use a new password at once. The error is ignored, because fenced also looks for changes by
// itself.
func tellFenced(ctx context.Context, env platform.Env) {
	_ = api.RefreshSecrets.Call(context.WithoutCancel(ctx), api.NewClient(env.FS).WithLimit(noticeLimit), struct{}{})
}

// ShareSecrets returns the handler of keystore.Share, which merges another member's secrets into those of this node.
func ShareSecrets(env platform.Env) func(context.Context, secrets.Record) (keystore.State, error) {
	return func(ctx context.Context, theirs secrets.Record) (keystore.State, error) {
		defer tellFenced(ctx, env)
		return keystore.Store{Env: env}.Share(ctx, theirs)
	}
}

// ChangeSecret makes a change on all members, and returns which node has which secrets. With the zero Change, it only
// returns that inventory. On a node that is not a member, it acts only there, and alone is true.
func ChangeSecret(
	ctx context.Context, node *configapply.Node, c secrets.Change,
) (s secrets.Inventory, alone bool, err error) {
	defer tellFenced(ctx, node.Env)
	var survey keystore.Survey // It stays nil on a node that is not a member.
	if c == (secrets.Change{}) {
		survey, err = surveyMembers(ctx, node)
	} else {
		survey, err = node.ChangeSecret(ctx, c)
	}
	if err != nil {
		return s, false, err
	}
	conf, _ := localnode.RunningConfig(node.Env) // conf may be nil: secrets can be set before there is a cluster.conf.
	if survey != nil {
		return survey.Inventory(conf), false, nil
	}
	own, err := keystore.Store{Env: node.Env}.State(conf)
	survey = keystore.Survey{{Node: "THIS NODE", Out: own}}
	return survey.Inventory(conf), true, err
}

// DistributeSecret is ChangeSecret for a step that cannot go on unless all members have the change.
func DistributeSecret(ctx context.Context, node *configapply.Node, c secrets.Change) error {
	inventory, alone, err := ChangeSecret(ctx, node, c)
	if err == nil && alone {
		err = errors.New(`the cluster is not running on this node; run "haobox node start", and try again`)
	}
	if err == nil && inventory.Faults() != nil {
		err = errors.New(strings.Join(inventory.Faults(), "; "))
	}
	if err != nil {
		return fmt.Errorf("distribute the secret %s: %w", c.Name, err)
	}
	return nil
}

// surveyMembers exchanges secrets with all members, and returns what each one has. It returns nil on a node that is
// not a member.
func surveyMembers(ctx context.Context, node *configapply.Node) (keystore.Survey, error) {
	running, err := node.MemberConfig(ctx)
	if running == nil {
		return nil, err
	}
	return keystore.Store{Env: node.Env}.Exchange(ctx, running)
}
