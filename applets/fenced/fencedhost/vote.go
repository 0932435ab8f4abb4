//go:build linux

package fencedhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// vote serves an external voter, such as "haobox vote". A voter is a program that reports a node's failure before
// corosync notices it. Its vote is such a report, and has nothing to do with the votes of quorum.
func (h *daemonHost) vote(ctx context.Context, in api.VoteRequest) error {
	if err := in.Check(); err != nil {
		return unixhttp.Refuse(http.StatusBadRequest, err)
	}
	conf := h.d.Conf()
	if !conf.FenceDaemon.Events {
		return unixhttp.Refuse(http.StatusConflict,
			errors.New(`cluster.conf has fence_events="0": remove it to use voters`))
	}
	v := fencing.Vote{Verb: in.Verb, Node: h.engine.Local().ID, Voter: in.Voter}
	if in.Name != "" { // Without a name, the report is about this node.
		v.Node = nodeOf(conf, in.Name)
		if v.Node == 0 {
			return unixhttp.Refuse(http.StatusNotFound,
				fmt.Errorf("%.64q is neither a node nor the port of a node's fence device", in.Name))
		}
	}
	// A report speeds up a failover only if the node's fence agent is trusted to prove that the node is off. If it is
	// not, tell the voter how to opt in. A report about the relocation of a guest needs no such proof.
	untrusted := method.UntrustedAgent(conf, conf.NodeByID(int(v.Node)), h.IsBuiltin)
	aboutRelocation := v.Verb == api.VoteMoving || v.Verb == api.VoteArrived
	if untrusted != "" && !aboutRelocation {
		return unixhttp.Refuse(http.StatusConflict, errors.New(method.OptInHint(untrusted)))
	}
	// VoteFailed gets the node switched off at once. That must not happen if its fence devices could not prove
	// afterwards that it is off.
	for _, watcher := range *h.hypervisors.Load() {
		if v.Verb == api.VoteFailed && !watcher.CanProveOff(ctx, v.Node, v.Voter) {
			return nil // The report is dropped, and the watcher has logged why. The node is fenced as usual.
		}
	}
	return h.inLoop(ctx, func() { h.Vote(v) })
}

// nodeOf finds a node by its name or by what its fence device calls it. It returns 0 if there is none.
func nodeOf(conf *config.Config, name string) cluster.NodeID {
	if n := method.FindNode(conf, name); n != nil {
		return cluster.NodeID(n.ID)
	}
	hasPlug := func(d config.Device) bool {
		options := conf.FenceOptions(d)
		plug := cmp.Or(options.Plug(), options.Get("domain")) // fence_xvm and fence_virt have the latter.
		return plug != "" && strings.EqualFold(plug, name)
	}
	for _, n := range conf.Nodes {
		if slices.ContainsFunc(n.Devices(), hasPlug) {
			return cluster.NodeID(n.ID)
		}
	}
	return 0
}
