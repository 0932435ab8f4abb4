// This file lets package configapply check, store and activate a cluster.conf on other nodes through their ricci, the
// daemon for remote administration.

package client

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Everywhere names the variable in the answer to set_cluster_version that is true if all members have activated the
// file.
const Everywhere = "everywhere"

// These are the values for the last argument of plan. The preflight tests whether services and fencing would work.
const withPreflight, withoutPreflight = true, false

// plan returns what the cluster that runs on the node makes of a file. The plan is empty if no cluster runs there, or
// if the node has the ricci of RHEL 6.
func (s *Session) plan(doc *xmldoc.Document, preflight bool) (confchange.Plan, error) {
	in := clusterops.Proposal{XML: clusterops.XMLOf(doc), Preflight: preflight}
	p, err := clusterops.PlanConfig.Call(s.ctx, s.API(), in)
	if err != nil && !errors.Is(err, ErrUnsupported) {
		return p, fmt.Errorf("ask ricci on %s to check the file: %w", s.Host, err)
	}
	return p, nil
}

// Preflight returns why the services or the fence devices of a file would not work in the running cluster.
func (s *Session) Preflight(doc *xmldoc.Document) (problems []string, err error) {
	plan, err := s.plan(doc, withPreflight)
	return plan.Problems, err
}

// NodeTransport returns how a node reaches the others through their ricci. certs is the folder of the client
// certificate. With "", the certificate of this node is used, or that of the user if the node has none. Port 0 means
// ricci's default port.
func NodeTransport(env platform.Env, certs string, port int, fingerprints Fingerprints) configapply.TransportFactory {
	return func(clusterName string) configapply.Transport {
		d := &Dialer{Env: env, Dir: certs, Port: port, Fingerprints: fingerprints, Cluster: clusterName}
		_, err := env.FS.Stat(path.Join(identity.NodeDir, identity.CertFile))
		if certs == "" && err == nil {
			d.Dir = identity.NodeDir
		}
		return d
	}
}

// Plan returns what the cluster that runs on a host makes of a file. It is a part of configapply.Transport.
func (d *Dialer) Plan(ctx context.Context, host string, doc *xmldoc.Document) (plan confchange.Plan, err error) {
	err = d.With(ctx, host, func(s *Session) (err error) {
		plan, err = s.plan(doc, withoutPreflight)
		return err
	})
	return plan, err
}

// Store gives a file to a host, unless that has a newer one. It is a part of configapply.Transport.
func (d *Dialer) Store(ctx context.Context, host string, doc *xmldoc.Document) error {
	return d.With(ctx, host, func(s *Session) error { return s.SetConfig(doc, ricci.Bool(ricci.KeepNewer, true)) })
}

// Activate has a host activate the version that it has stored. It makes Dialer a configapply.Activator.
func (d *Dialer) Activate(ctx context.Context, host string, version int) (everywhere bool, err error) {
	err = d.With(ctx, host, func(s *Session) error {
		in := []ricci.Var{ricci.Int("version", version)}
		if d.Force {
			in = append(in, ricci.Bool(ricci.Force, true))
		}
		vars, err := s.Call("set_cluster_version", in...)
		everywhere, _ = vars.Bool(Everywhere) // An answer without the variable counts as false.
		return err
	})
	if hasCode(err, ricci.CodeNotRunning) {
		err = stoppedError{err}
	}
	return everywhere, err
}

// stoppedError is the error of a host on which the cluster is not running.
type stoppedError struct{ error }

func (stoppedError) Is(target error) bool { return target == cluster.ErrNotRunning }
