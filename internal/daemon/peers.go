//go:build linux

// This file has a daemon answer the nodes that ask for the cluster's configuration before their corosync starts.

package daemon

import (
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/finding"
)

// serveStartingNodes starts this node's configapply.Responder, which gives those answers on a UDP port. Only the first
// daemon of a node gets the port. That is the fence daemon, because it starts before the others.
func (d *Daemon) serveStartingNodes(e cluster.Engine) {
	if d.Conf() == nil {
		return
	}
	conf := func() *config.Config { d.Refresh(); return d.Conf() }
	warn := func(n configapply.Notice) { d.Log.Warnf("%s", n.Text) }
	responder, err := d.cfg.ConfigApply.Respond(e, conf, configapply.Options{Progress: warn})
	if err != nil {
		return // Another daemon has the port, or the engine is gone, which the daemon notices elsewhere.
	}
	d.responder.Store(responder)
	d.OnReload(func(*config.Config) { responder.Refresh() })
	d.OnStop(responder.Close)
}

// OnWrongMachine has f called in the daemon's loop whenever a node says that it stays out of the cluster because it
// runs on the wrong machine, which is m. It does nothing unless this daemon has connected to corosync, and has the
// responder's port.
func (d *Daemon) OnWrongMachine(f func(node string, m config.Machine)) {
	if responder := d.responder.Load(); responder != nil {
		responder.OnWrongMachine(func(node string, m config.Machine) { d.Loop.Post(func() { f(node, m) }) })
	}
}

// outsiders returns a problem for each old or removed machine that the responder has heard from lately.
func (d *Daemon) outsiders() (problems []finding.Finding) {
	responder := d.responder.Load()
	if responder == nil {
		return nil
	}
	for _, o := range responder.Outsiders() {
		problems = append(problems, selfcheck.Outsider(o.Node, o.Removed, o.Quorate))
	}
	return problems
}
