package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// removalLimit bounds a revocation with a change of the key. Our choice: ten steps of half a minute.
const removalLimit = 5 * time.Minute

// trustFunctions are the functions of luci's page Trust, and of the removal of a node.
func trustFunctions() []function {
	const m = client.Module
	return []function{
		{m, "list_trust", readOnly, shortLimit, (*Worker).listTrust},
		{m, "end_trust", idempotent, shortLimit, (*Worker).endTrust},
		{m, "revoke", atMostOnce, removalLimit, (*Worker).revoke},
		{m, "wipe", idempotent, serviceLimit, (*Worker).wipe},
	}
}

func (w *Worker) clients() *truststore.Clients { return &truststore.Clients{FS: w.Env.FS} }

func (w *Worker) listTrust(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	return w.endTrust(ctx, ricci.Vars{ricci.String(client.Result, "{}")})
}

func (w *Worker) endTrust(_ context.Context, in ricci.Vars) (ricci.Vars, error) {
	conf, _ := w.conf() // a node without one has clients, too
	out, err := w.clients().Exchange(conf, w.Env.Clock.Now(), []byte(in.String(client.Result)))
	return ricci.Vars{ricci.String(client.Result, string(out))}, err
}

// revoke ends trusts on all members. It succeeds if there is a report, which says what is left to do. The client
// wipes removed nodes itself.
func (w *Worker) revoke(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	what := trust.RevocationRequest{IDs: in.Strings("ids"), Nodes: in.Strings("nodes")}
	if slices.ContainsFunc(what.Nodes, func(node string) bool { return !isName(node) }) {
		return nil, missingError("nodes")
	}
	if slices.ContainsFunc(what.IDs, func(id string) bool { return !trust.IsID(id) }) {
		return nil, missingError("ids")
	}
	if keep := in.String("keep"); trust.IsID(keep) {
		what.Keep = keep
	}
	return relay(w.Node.Revoke(ctx, what))
}

// wipe refuses a machine on which the cluster runs, or which has another name in it: a slip must not cost a member.
func (w *Worker) wipe(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	node, err := name(in, "nodename")
	if err != nil {
		return nil, err
	}
	if conf, err := w.conf(); err == nil {
		if own := w.Node.Name(conf); own != "" && own != node {
			return nil, fmt.Errorf("this machine is node %s, not %s", own, node)
		}
	}
	if f := w.Node.Facts(ctx); f.Fenced == nil || f.RGManager == nil {
		return nil, truststore.ErrRunning
	}
	stop := func() error { _, err := w.stopNode(ctx, nil); return err }
	report, err := truststore.Wipe(w.Env, in.String("cluster"), in.String("keep"), stop)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, j := range w.jobs { // a result may have cluster.conf in it
		if !j.endedAt.IsZero() {
			w.forget(j)
		}
	}
	return asJSON(report)
}
