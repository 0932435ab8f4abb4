//go:build linux

// This file changes cluster.conf while the whole cluster is stopped.

package lifecycle

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// ApplyStopped gives a file the next version, and makes it the cluster.conf of all nodes. Each must say that the
// cluster is stopped there, because such a file may give quorum to other nodes than before.
func (h Handlers) ApplyStopped(ctx context.Context, in StoppedChange) (change api.Change, err error) {
	doc, err := config.Parse("cluster.conf", in.Text)
	if err != nil {
		return change, err
	}
	j, err := h.newJob(ctx, clusterops.Waiting{})
	if err != nil {
		return change, err
	}
	conf := j.conf
	others, err := j.checkStopped(ctx)
	if err != nil {
		return change, err
	}
	// A file from "haobox config show" has its secrets masked, and must not replace the real ones.
	if where := config.Hidden(doc, conf.Doc); where != "" {
		return change, fmt.Errorf(`%s has "***" in place of a secret: start from "haobox config show --secrets"`,
			where)
	}
	change.Version = conf.Version
	if !confchange.Differs(conf.Doc, doc) {
		return change, nil
	}
	change = api.Change{
		Changed: true, Version: max(conf.Version+1, config.VersionOf(doc)), Diff: clusterops.Diff(conf.Doc, doc),
	}
	config.SetVersion(doc, change.Version)
	fault := config.Validate(doc, config.Options{Rules: localnode.Rules(ctx, j.Env, doc, nil)}).FirstFatal()
	switch {
	case fault != nil:
		return change, errors.New(config.RedactorOf(doc).Text(fault.String()))
	case in.Check: // a dry run
		return change, nil
	}
	return change, j.storeOnAll(ctx, others, doc)
}

// checkStopped returns the other nodes, if the cluster is known to be stopped on all.
func (j job) checkStopped(ctx context.Context) (others []string, err error) {
	for _, n := range j.conf.Nodes {
		_, runs := membership(ctx, j.Env) // This is the answer for this node. Another node is asked for its own below.
		if !j.isHere(ctx, n.Name) {
			page, err := j.pageOf(ctx, n.Name)
			if err != nil {
				return nil, fmt.Errorf(`ask %s whether it is stopped: %w; run "haobox node stop" there`, n.Name, err)
			}
			// In a node's status page, here selects the row of that node itself.
			runs = rowOf(page, here).State == "online"
			others = append(others, n.Name)
		}
		if runs {
			return nil, fmt.Errorf(`the cluster is running on %s: run "haobox cluster stop" first`, n.Name)
		}
	}
	return others, nil
}

// storeOnAll stores doc on all nodes. This node comes last: if its file were already new, a command that is repeated
// after a failure would find no change to make.
func (j job) storeOnAll(ctx context.Context, others []string, doc *xmldoc.Document) error {
	in := clusterops.StoreRequest{XML: clusterops.XMLOf(doc)}
	for _, name := range others {
		_, err := clusterops.StoreConfig.Call(ctx, j.peers().Node(name), in)
		if err != nil {
			return fmt.Errorf("store the file on %s: %w; repeat this before you start the cluster", name, err)
		}
	}
	// This node must still have the version that the change is based on. The others may already have the new one.
	in.Replaces = j.conf.Version
	_, err := clusterops.Handlers{Node: j.Local}.StoreConfig(ctx, in)
	return err
}
