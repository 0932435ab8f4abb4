//go:build linux

// This file changes cluster.conf while the whole cluster is stopped.

package lifecycle

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/retire"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// config returns the configuration that this node is running, or else the one that it would start with.
func (c Cluster) config(ctx context.Context) (*config.Config, error) {
	_, member := retire.Membership(ctx, c.Env)
	conf, err := localnode.ReadConfig(c.Env, localnode.File(c.Env), localnode.Running)
	if member || err != nil {
		return retire.OwnConfig(c.Env)
	}
	return conf, nil
}

// Store gives doc the next version, and makes it the cluster.conf of all nodes. Each must say that the cluster is
// stopped there, because such a file may give quorum to other nodes than before. check changes nothing.
func (c Cluster) Store(ctx context.Context, doc *xmldoc.Document, check bool) (change api.Change, err error) {
	conf, err := c.config(ctx)
	if err != nil {
		return change, err
	}
	s := &starter{Cluster: c, conf: conf}
	others, err := s.checkStopped(ctx)
	if err != nil {
		return change, err
	}
	if where := config.Hidden(doc, conf.Doc); where != "" {
		return change, fmt.Errorf(`%s has "***" in place of a secret: begin with "haobox config show --secrets"`,
			where)
	}
	change.Version = conf.Version
	if !confchange.Differs(conf.Doc, doc) {
		return change, nil
	}
	change = api.Change{
		Changed: true, Version: max(conf.Version+1, config.VersionOf(doc)), Diff: operate.Diff(conf.Doc, doc),
	}
	config.SetVersion(doc, change.Version)
	fault := config.Validate(doc, config.Options{Rules: localnode.Rules(ctx, c.Env, doc, nil)}).FirstFatal()
	switch {
	case fault != nil:
		return change, errors.New(config.RedactorOf(doc).Text(fault.String()))
	case check:
		return change, nil
	}
	return change, s.storeOnAll(ctx, others, doc)
}

// checkStopped returns the other nodes, if the cluster is known to be stopped on all.
func (s *starter) checkStopped(ctx context.Context) (others []string, err error) {
	for _, n := range s.conf.Nodes {
		_, runs := retire.Membership(ctx, s.Env)
		if !s.isHere(ctx, n.Name) {
			page, err := s.pageOf(ctx, n.Name)
			if err != nil {
				return nil, fmt.Errorf(`ask %s whether it is stopped: %w; run "haobox node stop" there`, n.Name, err)
			}
			runs, others = rowOf(page, here).State == "online", append(others, n.Name)
		}
		if runs {
			return nil, fmt.Errorf(`the cluster is running on %s: run "haobox stop" first`, n.Name)
		}
	}
	return others, nil
}

// storeOnAll writes the file of this node last, so that a repeated command finds the same work.
func (s *starter) storeOnAll(ctx context.Context, others []string, doc *xmldoc.Document) error {
	for _, name := range others {
		err := s.withRicci(ctx, name, func(session *client.Session) error {
			_, err := client.CallStore.Over(session, client.StoreOrder{Text: doc.Bytes()})
			return err
		})
		if err != nil {
			return fmt.Errorf("store the file on %s: %w; repeat this before you start the cluster", name, err)
		}
	}
	release, err := rollout.Lock(ctx, s.Env, config.Path)
	if err != nil {
		return err
	}
	defer release()
	return s.Node.Store(ctx, doc, rollout.StoreOptions{Replaces: &s.conf.Version})
}
