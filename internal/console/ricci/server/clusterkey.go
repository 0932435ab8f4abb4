// This file has what follows from belonging to a cluster: its key lets a client in,
// and requests for another cluster are refused. See docs/adr/0069.

package server

import (
	"context"

	"github.com/haobox/haobox/internal/console/ricci"
)

// prove has the worker check a client's proof of the key. A connection has one attempt.
// A wrong proof is not logged: a client that has a key tries it on every node that it meets.
func (s *session) prove(ctx context.Context, r *ricci.Request) *ricci.Answer {
	binding, err := ricci.Binding(s.conn.ConnectionState())
	if err == nil && s.proof == nil {
		s.proof = &ricci.Request{Function: ricci.Prove, Proof: r.Proof, Binding: binding}
		if a := s.checkProof(ctx); a != nil {
			s.setTrusted(true)
			return a
		}
	}
	return &ricci.Answer{Code: ricci.AuthenticationFailed}
}

// checkProof returns the worker's answer if the client's proof fits the key that the node has now, or nil.
func (s *session) checkProof(ctx context.Context) *ricci.Answer {
	if s.proof == nil {
		return nil
	}
	w, _, done, err := s.worker(ctx)
	if err != nil {
		return nil
	}
	defer done()
	a, err := w.Do(s.proof)
	if err != nil {
		return nil
	}
	return a
}

// prove answers a right proof with the node's own. Nobody else gets anything that depends on the key.
func (w *Worker) prove(r *ricci.Request) *ricci.Answer {
	conf, _ := w.conf() // the key may come before cluster.conf
	var key []byte
	if w.Key != nil {
		key = w.Key(conf)
	}
	if key == nil || !ricci.SameProof(r.Proof, ricci.ClientProof(key, r.Binding)) {
		return &ricci.Answer{Code: ricci.AuthenticationFailed}
	}
	a := &ricci.Answer{}
	if conf != nil && w.Node != nil {
		a.Node = w.Node.Name(conf)
	}
	a.Proof = ricci.NodeProof(key, r.Binding, a.Node)
	return a
}

// admit refuses a request that is meant for another cluster. greeted is the cluster in this node's greeting.
func (w *Worker) admit(ctx context.Context, greeted string, r *ricci.Request) ricci.Code {
	switch {
	case r.Function == ricci.Authenticate, r.Function == ricci.Prove:
		return ricci.OK // a stranger does not learn the cluster's name by trying
	case r.Origin == "" && (r.Cluster == "" || r.Cluster == greeted):
		return ricci.OK
	}
	own := w.Rollout.OwnCluster(ctx)
	if own == nil {
		return ricci.OK
	}
	switch {
	case r.Cluster != "" && r.Cluster != own.Name:
		w.Log.Warnf("refusing a request for cluster %.40q: this node belongs to %q", r.Cluster, own.Name)
		return ricci.OtherCluster
	case r.Origin != "" && own.Node(r.Origin) == nil:
		w.Log.Warnf("refusing a request that follows the cluster.conf of %.80q, which is not a node of this cluster",
			r.Origin)
		return ricci.OtherOrigin
	}
	return ricci.OK
}
