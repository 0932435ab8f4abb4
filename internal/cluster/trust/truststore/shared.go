// This file spreads revocations through the cluster's record of keys and secrets, which all members exchange. ricci's
// listener cannot read that record, so each node also has the revocations as files, and Sync keeps the two in step.
// The record also says which node holds the private key of which client, so that removing a node revokes its clients.
//
// ricci is the management server on each node. Its clients, such as the console luci and the command ccs, are trusted
// by their certificates. A "holding" is the fact that a node has the private key of such a client.

package truststore

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
)

// These are our kinds of entries. None of them grants trust.
const (
	// trustKind has the ID of a client that at least one node trusts.
	trustKind secrets.Kind = "trust"
	// clientKind has a Holding.
	clientKind secrets.Kind = "client"
	// revocationKind has a trust.Revocation.
	revocationKind secrets.Kind = "revocation"
)

// RecordClients makes r list the clients that the nodes trust, and reports whether that has changed it. survey has
// what the nodes have answered when they were asked whom they trust. A client is dropped only if all have answered.
func RecordClients(r *secrets.Record, conf *config.Config, survey trust.Report, by secrets.Origin) (changed bool) {
	for _, t := range survey.Trusts {
		id := secrets.ID{Kind: trustKind, Name: t.ID}
		if t.Kind == trust.Client && !r.Get(id).Exists() {
			r.Set(id, nil, by)
			logf(r, conf, by, "trusted the client %s (%.80q) through %s", trust.Short(t.ID), t.Who(), t.By)
			changed = true
		}
	}
	for _, e := range r.Of(trustKind) {
		trusted := slices.ContainsFunc(survey.Trusts, func(t trust.Trust) bool { return t.ID == e.Name })
		if !trusted && len(survey.Missed) == 0 {
			r.Remove(e.ID, by)
			logf(r, conf, by, "the client %s is no longer trusted on any node", trust.Short(e.Name))
			changed = true
		}
	}
	return changed
}

// recordRevocation adds a revocation to r and to its history. One that ends the trust in a single client at once also
// takes that client off the list of trusted ones.
func recordRevocation(r *secrets.Record, conf *config.Config, e trust.Revocation, by secrets.Origin) {
	put(r, secrets.ID{Kind: revocationKind, Name: e.ID}, e, by)
	switch client := r.Get(secrets.ID{Kind: trustKind, Name: e.ID}); {
	case e.Node != "":
		logf(r, conf, by, "revoked all trust in node %.80q", e.Node)
	case !e.Until.IsZero():
		logf(r, conf, by, "revoked %s as of %s", trust.Short(e.ID), e.Until.UTC().Format(time.RFC3339))
	default:
		logf(r, conf, by, "revoked %s", trust.Short(e.ID))
		if client.Exists() {
			r.Remove(client.ID, by)
		}
	}
}

// logf adds a line to the history.
func logf(r *secrets.Record, conf *config.Config, by secrets.Origin, format string, args ...any) {
	r.Log(secrets.Note{Origin: by, Version: conf.Version, Text: fmt.Sprintf(format, args...)})
}

// Holding says that a node has the private key of a trusted client.
type Holding struct {
	// ID is that of the client.
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	NodeID  int    `json:"node_id"`
	// Version is that of a cluster.conf that has the node, and Since is when this was recorded.
	Version int       `json:"version"`
	Since   time.Time `json:"since"`
}

// Entry names the holding in the record. Nodes that were cloned from one image may hold the same client.
func (h Holding) Entry() secrets.ID { return secrets.ID{Kind: clientKind, Name: h.ID + "@" + h.Node} }

// Record adds the holding to r.
func (h Holding) Record(r *secrets.Record, by secrets.Origin) { put(r, h.Entry(), h, by) }

// removedFrom reports whether the node was removed from conf. Only a newer configuration can show that: an older one
// may be from before the node was added.
func (h Holding) removedFrom(conf *config.Config) bool {
	return conf.Version > h.Version && conf.Node(h.Node) == nil && conf.NodeByID(h.NodeID) == nil
}

// Holdings returns the holdings that r has for a cluster.
func Holdings(r secrets.Record, cluster string) []Holding {
	return slices.DeleteFunc(values[Holding](r, clientKind), func(h Holding) bool { return h.Cluster != cluster })
}

func put(r *secrets.Record, id secrets.ID, value any, by secrets.Origin) {
	text, _ := json.Marshal(value) // It has only plain values.
	r.Set(id, text, by)
}

// values decodes the entries of a kind. It skips those that cannot be decoded.
func values[T any](r secrets.Record, kind secrets.Kind) (all []T) {
	for _, e := range r.Of(kind) {
		var value T
		if json.Unmarshal(e.Value, &value) == nil {
			all = append(all, value)
		}
	}
	return all
}

// Sync carries out the revocations of the record, and adds those that only this node has. It also revokes the clients
// of nodes that have left conf, by whatever means that was changed, unless the removal has kept the client. It goes on
// after a failure, and returns the first. A holding stays in the record until its client has been dealt with.
func (c *Clients) Sync(r *secrets.Record, conf *config.Config, by secrets.Origin) error {
	recorded := slices.DeleteFunc(values[trust.Revocation](*r, revocationKind),
		func(e trust.Revocation) bool { return e.Cluster != conf.Name })
	failure := c.Revoke(conf, by.Time, recorded...)
	// The loop may add revocations, so they are read again after it. An error is reported from that second read.
	own, _ := c.Revocations(conf.Name)
	for _, h := range Holdings(*r, conf.Name) {
		if !h.removedFrom(conf) {
			continue
		}
		var err error
		if !slices.ContainsFunc(own, h.keptBy) {
			err = c.Revoke(conf, by.Time, trust.Revocation{ID: h.ID, Cluster: conf.Name})
		}
		if err == nil {
			r.Remove(h.Entry(), by)
		}
		failure = cmp.Or(failure, err)
	}
	own, err := c.Revocations(conf.Name)
	for _, e := range own {
		if !slices.ContainsFunc(recorded, e.CoveredBy) {
			recordRevocation(r, conf, e, by)
		}
	}
	return cmp.Or(failure, err)
}

// keptBy reports whether e is the removal of the node, and has decided to keep the client.
func (h Holding) keptBy(e trust.Revocation) bool {
	return e.Node == h.Node && e.Keep == h.ID && e.At.After(h.Since)
}

// MaxHeld is the most that heldCertificates returns: one each for ricci and luci, and two for the home directories of
// root and of the user who wipes the node. Callers use it to bound what a removed node reports.
const MaxHeld = 4

// heldCertificates returns the IDs of the certificates with which this machine can be a client: those of ricci, of
// luci, and of ccs in some home directories.
func heldCertificates(files platform.FS, homes ...string) (ids []string) {
	ids = []string{certificateID(files, CertDir), certificateID(files, LuciDir(files)+"/certs")}
	for _, home := range homes {
		ids = append(ids, certificateID(files, home+"/.ccs"))
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// certificateID returns the ID of the certificate in a folder, or "". The folder may belong to another user.
func certificateID(files platform.FS, dir string) string {
	file := dir + "/" + identity.CertFile
	if info, err := files.Stat(file); err != nil || !mayBeCertificate(info) {
		return ""
	}
	text, _ := files.ReadFile(file) // A file that cannot be read has no certificate.
	if block, _ := pem.Decode(pemfile.Text(text)); block != nil {
		return trust.ID(block.Bytes)
	}
	return ""
}
