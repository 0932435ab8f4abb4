package truststore

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// These operations are about the records of one node. Package clustertrust has those for a whole cluster.
var (
	GetRecords = rpc.Operation[rpc.None, trust.Records]{
		Name: "trust.records", Summary: "List the clients that one node trusts.",
		Permission: access.ChangeNodes, ReadOnly: true,
	}
	Exchange = rpc.Operation[Delivery, trust.Records]{
		Name: "trust.exchange", Summary: "Send revocations to one node.", Permission: access.Administer,
	}
	// GetFingerprint returns the fingerprint of the certificate of the node's ricci, or "" if ricci has never run.
	GetFingerprint = rpc.Operation[rpc.None, string]{
		Name: "trust.fingerprint", Permission: access.Root, ReadOnly: true,
	}
)

// Delivery is the input of Exchange.
type Delivery struct {
	// Revocations each end the trust in a client or a node. One is skipped if the node has a later one for the same
	// ID.
	Revocations []trust.Revocation `json:"ends,omitempty"`
}

// Target implements rpc.Targeted.
func (d Delivery) Target() string {
	var all []string
	for _, e := range d.Revocations {
		all = append(all, cmp.Or(e.Node, trust.Short(e.ID)))
	}
	return strings.Join(all, " ")
}

// Host is the node that answers.
type Host struct{ Env platform.Env }

// Records is the handler of GetRecords. An Exchange without revocations only reads.
func (h Host) Records(ctx context.Context, _ rpc.None) (trust.Records, error) {
	return h.Exchange(ctx, Delivery{})
}

// Exchange carries out the revocations of a delivery in the files of this node, and returns the node's records.
func (h Host) Exchange(_ context.Context, in Delivery) (trust.Records, error) {
	// conf may stay nil. A machine without a usable cluster.conf still lists its clients, but refuses revocations.
	conf, _ := config.Load(h.Env.FS, config.File(h.Env.Getenv))
	if conf == nil {
		conf, _ = config.Load(h.Env.FS, config.RunningPath)
	}
	return (&Clients{FS: h.Env.FS}).Exchange(conf, h.Env.Clock.Now(), in.Revocations)
}

// Fingerprint is the handler of GetFingerprint.
func (h Host) Fingerprint(context.Context, rpc.None) (string, error) {
	fingerprint, err := identity.NodeFingerprint(h.Env.FS)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return fingerprint, err
}
