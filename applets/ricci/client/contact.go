// This file finds out who answers, before anything secret is sent. Otherwise whoever has taken a node's address or
// port would get its password, or a cluster.conf with the passwords of the fence devices.

package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// errUnknown means that nothing says whether the certificate is the node's.
var errUnknown = errors.New("its certificate is not known")

// Fingerprints are the values of --fingerprint by host. Those under "" are good for any host.
type Fingerprints map[string][]string

// Add reads one option: [HOST=]SHA256, or several with commas between them.
func (f Fingerprints) Add(value string) error {
	for word := range strings.SplitSeq(value, ",") {
		host, fingerprint, named := strings.Cut(word, "=")
		if !named {
			host, fingerprint = "", word
		}
		fingerprint = normalizeFingerprint(fingerprint)
		if b, err := hex.DecodeString(fingerprint); err != nil || len(b) != sha256.Size {
			return fmt.Errorf(
				"--fingerprint %q: it needs the 64 digits that \"ricci --fingerprint\" prints on the node", word)
		}
		f[host] = append(f[host], fingerprint)
	}
	return nil
}

// normalizeFingerprint removes the colons and capitals with which openssl prints a fingerprint.
func normalizeFingerprint(fingerprint string) string {
	return strings.ToLower(strings.ReplaceAll(fingerprint, ":", ""))
}

// has reports whether the certificate was given. One that was given for another host is not good for this one.
func (f Fingerprints) has(host, fingerprint string) bool {
	if f[host] != nil {
		return slices.Contains(f[host], fingerprint)
	}
	return slices.Contains(f[""], fingerprint)
}

func notGiven(fingerprint string) error {
	return fmt.Errorf("its certificate has the fingerprint %s, which --fingerprint does not give for it; "+
		"nothing was sent", fingerprint)
}

// Confirm decides on a certificate at the first contact. If any were given, it must be one of them. Otherwise a person
// is asked.
func (f Fingerprints) Confirm(
	ctx context.Context, env platform.Env, p *prompt.Prompter, host, fingerprint string,
) error {
	if f.has(host, fingerprint) {
		return nil
	} else if len(f) > 0 {
		return notGiven(fingerprint)
	}
	const question = `The identity of %s cannot be verified. Its certificate has the fingerprint
%s
Compare that with "ricci --fingerprint" on %[1]s. Is it the same (yes/no/[fingerprint])? `
	answer, err := p.Line(ctx, env, fmt.Sprintf(question, host, fingerprint))
	answer = normalizeFingerprint(strings.TrimSpace(answer))
	if answer == "yes" || answer == fingerprint {
		return nil
	}
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return err
	}
	return errors.New("its certificate was not accepted, so nothing was sent: answer yes, or give --fingerprint")
}

// recognize returns nil if the session is with its host, and errUnknown if nothing proves or disproves that.
// It tries these in order:
//  1. If --fingerprint names the host, any other certificate is refused.
//  2. The host is accepted if it has the cluster's key, or is this machine.
//  3. The certificate is compared with ~/.ccs/known_hosts.
//  4. A certificate that is not there is accepted, and added to that file, if --fingerprint gives it.
func (s *Session) recognize() error {
	if s.Fingerprints[s.Host] != nil && !s.Fingerprints.has(s.Host, s.conn.fingerprint) {
		return notGiven(s.conn.fingerprint)
	}
	s.inOwnCluster = s.provedByKey() || s.onThisMachine()
	if s.inOwnCluster {
		return nil
	}
	err := s.checkKnownHost(s.address, s.conn.fingerprint, compareOnly)
	if errors.Is(err, errUnknown) && s.Fingerprints.has(s.Host, s.conn.fingerprint) {
		return s.checkKnownHost(s.address, s.conn.fingerprint, addIfUnknown)
	}
	return err
}

// onThisMachine reports whether the session is with this machine's own ricci. The certificate alone does not prove
// that the host is this machine, because another machine could forward the connection back here. So the address must
// be local too.
func (s *Session) onThisMachine() bool {
	near, _ := s.conn.raw.LocalAddr().(*net.TCPAddr)
	far, _ := s.conn.raw.RemoteAddr().(*net.TCPAddr)
	own, _ := identity.NodeFingerprint(s.Env.FS) // Only root can read it. For others it is "", and matches nothing.
	if own != s.conn.fingerprint {
		return false
	}
	if far == nil || near == nil {
		return false
	}
	return far.IP.IsLoopback() || far.IP.Equal(near.IP)
}

// provedByKey reports whether the host has proved in the TLS handshake that it has the cluster's key (conn.member).
// The name in its certificate must fit too, so that one member cannot pose as another.
func (s *Session) provedByKey() bool {
	if !s.conn.member {
		return false
	}
	name := peer.NameOf(s.conn.tls)
	if name == s.Host {
		return true
	}
	// A node gives no name if it has no cluster.conf yet, has been removed from it, or cannot find itself there. It is
	// accepted unless it says that it is in another cluster.
	inOtherCluster := s.Hello.Cluster != "" && s.Hello.Cluster != s.cluster
	return name == "" && !inOtherCluster
}

// clusterKey returns the key of this machine's cluster, or nil. Only a secret key is used, and none that is derived
// from a password. The TLS handshake shows any host a server name that is derived from the key, and the host could
// test guessed passwords against that name.
func (d *Dialer) clusterKey() peer.Key {
	d.readKey.Do(func() {
		conf, _ := config.Load(d.Env.FS, config.File(d.Env.Getenv)) // The key may come before cluster.conf.
		if key := localnode.SecretKey(d.Env, conf); key != nil {
			secret := localnode.DeriveKey(key)
			d.key = peer.MemberKey(secret[:])
		}
	})
	return d.key
}

// firstContact decides on a certificate that is not known. A running member says itself which certificate it has;
// otherwise a person decides.
func (s *Session) firstContact(ctx context.Context) error {
	// The host may be in a list twice.
	if err := s.checkKnownHost(s.address, s.conn.fingerprint, compareOnly); !errors.Is(err, errUnknown) {
		return err
	}
	if fingerprint, answered := memberFingerprint(ctx, s.Env, s.Host); !answered {
		if err := s.Fingerprints.Confirm(ctx, s.Env, &s.prompter, s.Host, s.conn.fingerprint); err != nil {
			return err
		}
	} else if fingerprint != s.conn.fingerprint {
		return errors.New("the program listening on its port is not its ricci: " +
			"the node does not confirm this certificate; nothing was sent")
	}
	return s.checkKnownHost(s.address, s.conn.fingerprint, addIfUnknown)
}

// memberFingerprint asks a running member for the fingerprint of its ricci, over the cluster's own authenticated
// connection. If whatever answers there lacks the cluster's secret, answered is true and the fingerprint is "". That
// matches no certificate, so the host is refused.
func memberFingerprint(ctx context.Context, env platform.Env, host string) (fingerprint string, answered bool) {
	conf, err := localnode.ReadConfig(env, config.RunningPath, localnode.Running) // Only root can.
	if err != nil {
		return "", false
	}
	members := peer.Client{Env: env, Conf: conf}
	replies := peer.CallMembers(ctx, members, []string{host}, truststore.GetFingerprint, rpc.None{})
	r := replies[0] // There is one for each host.
	return r.Out, r.Err == nil || errors.Is(r.Err, peer.ErrOtherSecret)
}

// checked ends a line of known_hosts whose certificate was verified. A line without this mark does not make its
// certificate accepted, but still makes any other certificate refused.
const checked = "checked"

// These are the values for the last argument of checkKnownHost.
const compareOnly, addIfUnknown = false, true

// checkKnownHost compares a node's fingerprint with the one in known_hosts, and fails if they differ. If the file has
// no verified entry, checkKnownHost adds one for addIfUnknown, and returns errUnknown for compareOnly.
func (d *Dialer) checkKnownHost(address, fingerprint string, add bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, err := d.home()
	if err != nil {
		return err
	}
	file := path.Join(dir, "known_hosts")
	text, err := platform.ReadFileAtMost(d.Env.FS, file, sizelimit.Certificates)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var others strings.Builder
	for line := range strings.Lines(platform.Text(text)) {
		// A line has an address, a fingerprint, and perhaps the mark. An entry without the mark is replaced below.
		switch f := strings.Fields(line); {
		case len(f) < 2 || f[0] != address:
			others.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		case f[1] != fingerprint:
			return fmt.Errorf("this is not the node that was there before: its certificate has changed; "+
				"if it was reinstalled, remove the line for %s from %s", address, file)
		case slices.Contains(f[2:], checked):
			return nil
		}
	}
	if !add {
		return errUnknown
	}
	return d.Env.FS.WriteFile(file, fmt.Appendln([]byte(others.String()), address, fingerprint, checked), 0o600)
}

// Follow notes that the next sessions go to nodes that were found in the cluster.conf of source. nodes are the names
// in that file.
//
// This guards against an attack. Root on node A lists node B of another cluster in A's cluster.conf, under that
// cluster's name. An administrator whom both clusters trust runs ccs against A, and ccs would send A's file to B. To
// prevent that, each later request names A as its origin, and B refuses because its own cluster has no node A.
func (d *Dialer) Follow(ctx context.Context, source *Session, nodes []string) {
	if source.inOwnCluster || d.source == source {
		return
	}
	d.source, d.origin = source, source.Host
	if slices.Contains(nodes, source.Host) {
		return
	}
	// The user has called source by an address or an alias. Find its name in the file by comparing certificates.
	for _, name := range nodes {
		if s, err := d.connect(ctx, name, name); err == nil {
			s.Close()
			if s.conn.fingerprint == source.conn.fingerprint {
				d.origin = name
				return
			}
		}
	}
}
