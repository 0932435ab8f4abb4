// This file keeps clients and revocations in the cluster's record of keys and secrets (docs/adr/0164). The listener
// cannot read that record, so each node also has the revocations as files.

package truststore

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/platform"
)

// These are our kinds of entries. The value of the first is a Holding, and that of the second a trust.Revocation.
const (
	clientKind     secrets.Kind = "client"
	revocationKind secrets.Kind = "revocation"
)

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

// removedFrom reports whether the node has left a configuration. An older one may only not have it yet.
func (h Holding) removedFrom(conf *config.Config) bool {
	return conf.Version > h.Version && conf.Node(h.Node) == nil && conf.NodeByID(h.NodeID) == nil
}

// Holdings returns those of a cluster.
func Holdings(r secrets.Record, cluster string) []Holding {
	return slices.DeleteFunc(values[Holding](r, clientKind), func(h Holding) bool { return h.Cluster != cluster })
}

func put(r *secrets.Record, id secrets.ID, value any, by secrets.Origin) {
	text, _ := json.Marshal(value) // It has only plain values.
	r.Set(id, text, by)
}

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
// of nodes that have left conf, by whatever means that was changed.
func (c *Clients) Sync(r *secrets.Record, conf *config.Config, by secrets.Origin) error {
	recorded := slices.DeleteFunc(values[trust.Revocation](*r, revocationKind),
		func(e trust.Revocation) bool { return e.Cluster != conf.Name })
	failure := c.Revoke(conf, by.Time, recorded...)
	own, _ := c.Revocations(conf.Name) // The second call reports that.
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
			put(r, secrets.ID{Kind: revocationKind, Name: e.ID}, e, by)
		}
	}
	return cmp.Or(failure, err)
}

// keptBy reports whether e is the removal of the node, and has decided to keep the client.
func (h Holding) keptBy(e trust.Revocation) bool {
	return e.Node == h.Node && e.Keep == h.ID && e.At.After(h.Since)
}

// MaxHeld is the most that heldCertificates returns.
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
	if info, err := files.Stat(file); err != nil || !info.Mode().IsRegular() || info.Size() >= maxCertFile {
		return ""
	}
	text, _ := files.ReadFile(file) // Nothing is no certificate.
	if block, _ := pem.Decode(text); block != nil {
		return trust.ID(block.Bytes)
	}
	return ""
}
