// This file adds, removes and inspects the quorum device: corosync-qnetd on a machine outside the cluster, whose votes
// break a tie. The nodes log in there with a certificate, which is signed on that machine and then kept in the
// cluster's secrets.

package qdevice

import (
	"context"
	"errors"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Settings are the attributes of <qdevice>. One that is "" keeps its value, or its default in a new device.
type Settings struct {
	Host, Port, Algorithm, TieBreaker, Site string
	// NoTLS does without certificates.
	NoTLS bool
	// Renew gets a new certificate although the cluster has one that works.
	Renew bool
}

// Signer runs a command as root on corosync-qnetd's machine, and returns what it has printed.
type Signer func(ctx context.Context, command string) (string, error)

// Add adds the quorum device, or changes it. It calls sign only if the cluster needs a certificate.
func Add(ctx context.Context, c clusterops.Local, s Settings, sign Signer, o api.ApplyOptions) (api.Change, error) {
	doc, err := c.Config(ctx)
	if err != nil {
		return api.Change{}, err
	}
	old, next := config.Decode(doc), doc.Clone()
	certName := qnetd.CertificateOf(old)
	// Try the change on a copy first. sign may ask for a password, which would be wasted on an invalid change.
	s.write(next, certName)
	err = c.CheckVoter("a quorum device", doc, next)
	if err == nil && s.Site != "" {
		err = old.CheckSiteName(s.Site)
	}
	if err != nil {
		return api.Change{}, err
	}
	if s.needsCertificate(ctx, c, certName, next) {
		certName, err = newCertificate(ctx, c, old, sign, o.By)
		if certName != "" { // Some members may have its secrets, even after an error.
			defer dropUnused(ctx, c, certName, o.By)
		}
		if err != nil {
			return api.Change{}, err
		}
	}
	return clusterops.Change(ctx, c, o, func(doc *xmldoc.Document) error {
		s.write(doc, certName)
		return nil
	})
}

// needsCertificate reports whether a new certificate has to be signed. name is that of the present one, or "".
func (s Settings) needsCertificate(ctx context.Context, c clusterops.Local, name string, next *xmldoc.Document) bool {
	if s.NoTLS {
		return false
	}
	if s.Renew || name == "" {
		return true
	}
	// Any failure to connect with the present certificate counts, for example because the host is a new one.
	return qnetd.Check(ctx, c.Env, config.Decode(next)) != nil
}

// write puts the settings into doc, with the name of a certificate.
func (s Settings) write(doc *xmldoc.Document, certificate string) {
	refitVotes := doc.Root.Child("qdevice") == nil
	e := doc.Root.Ensure("qdevice")
	if s.Algorithm != "" && s.Algorithm != config.Decode(doc).Qdevice.Algorithm {
		e.RemoveAttr("votes") // The number of votes depends on the algorithm.
		refitVotes = true
	}
	for _, attr := range []struct{ name, value string }{
		{"host", s.Host}, {"port", s.Port}, {"algorithm", s.Algorithm}, {"tie_breaker", s.TieBreaker},
		{"site", s.Site}, {"tls", config.QdeviceTLSRequired}, {"certificate", certificate},
	} {
		if attr.value != "" {
			e.SetAttr(attr.name, attr.value)
		}
	}
	if s.NoTLS {
		e.SetAttr("tls", config.QdeviceTLSOff)
		e.RemoveAttr("certificate")
	}
	if refitVotes {
		edit.FitVotes(doc)
	}
}

// newCertificate has a certificate signed, and gives its secrets to all members. Once the certificate exists, its name
// is returned even with an error, so that the caller can remove what was distributed.
func newCertificate(
	ctx context.Context, c clusterops.Local, conf *config.Config, sign Signer, by string,
) (string, error) {
	request, err := qnetd.NewRequest(conf.Name)
	if err != nil {
		return "", err
	}
	isFirst := conf.Qdevice == nil // The command then fails if another cluster of this name is connected.
	answer, err := sign(ctx, request.Command(isFirst))
	if err != nil {
		return "", err
	}
	certificate, err := request.Accept(answer)
	if err != nil {
		return "", err
	}
	changes, err := certificate.Secrets()
	for _, change := range changes {
		if err == nil {
			err = changeSecret(ctx, c, change, by)
		}
	}
	return certificate.Name(), err
}

func changeSecret(ctx context.Context, c clusterops.Local, change secrets.Change, by string) error {
	change.By = by
	return daemon.DistributeSecret(ctx, c.Node, change)
}

// dropUnused removes the secrets of a certificate, unless the running configuration names it. After an interruption
// they stay, because the change may go on. They also stay if the configuration cannot be read.
func dropUnused(ctx context.Context, c clusterops.Local, name, by string) {
	conf, err := localnode.RunningConfig(c.Env)
	if err != nil || ctx.Err() != nil {
		return
	}
	if qnetd.CertificateOf(conf) == name {
		return
	}
	for _, secret := range config.CertificateSecrets(name) {
		_ = changeSecret(ctx, c, secrets.Change{Name: secret, Remove: true}, by) // What stays does no harm.
	}
}

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

// Remove removes the quorum device and adjusts the votes, so a cluster of two nodes gets two_node again. The
// certificate's secrets stay, so that the change can be undone.
func (h Handlers) Remove(ctx context.Context, in clusterops.ChangeOptions) (api.Change, error) {
	return clusterops.Change(ctx, h.Node, in.Options(ctx), func(doc *xmldoc.Document) error {
		if doc.Root.Child("qdevice") != nil {
			edit.RemoveQuorumDevice(doc)
		}
		return nil
	})
}

// GetStatus asks corosync for the votes, and tries the connection. It needs none of our daemons, and no quorum.
func (h Handlers) GetStatus(ctx context.Context, _ rpc.None) (s Status, err error) {
	doc, err := h.Node.Config(ctx)
	if err != nil {
		return s, err
	}
	conf := config.Decode(doc)
	q := conf.Qdevice
	if q == nil {
		return s, errors.New(`the cluster has no quorum device; "haobox quorum device add HOST" adds one`)
	}
	members, err := localnode.Status(ctx, h.Node.Env)
	if err != nil {
		return s, err
	}
	s = Status{
		Host: q.Host, Port: q.Port, Algorithm: q.Algorithm, TLS: q.TLS, Votes: q.Votes,
		Voting: []string{}, NotVoting: []string{},
	}
	for _, n := range api.FromCluster(members, conf).Nodes {
		if n.DeviceVote {
			s.Voting = append(s.Voting, n.Name)
		} else if n.Online && !n.QDisk { // The list has an entry for a quorum disk, which is not a node.
			s.NotVoting = append(s.NotVoting, n.Name)
		}
	}
	err = qnetd.Check(ctx, h.Node.Env, conf)
	if err != nil {
		s.Fault = err.Error()
	}
	return s, nil
}
