// Package peer is the one transport between nodes: the node API over mutual TLS 1.3.
//
//	c := peer.Client{Env: env, Conf: conf}
//	out, err := Operation.Call(ctx, c.Node("n2"), in)
//	results := peer.CallMembers(ctx, c, c.Others(ctx), Operation, in)
//
// All nodes derive the same key pair from the cluster's secret, and accept no other. So there is no certificate
// authority, and nothing expires. Each node puts its name into its certificate. That protects against a wrong address,
// but not against a member that lies: root on one node is root on all.
package peer

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

const (
	// Port is the TCP port of the node API. It is shared with ricci, the node agent of the Red Hat cluster suite.
	Port = 11111
	// Protocol selects the node API in a TLS handshake (ALPN). A client that does not ask for it gets ricci's XML.
	Protocol = "haobox/1"
	// nameSuffix ends the server name of a Key. No host has such a name (RFC 6761).
	nameSuffix = ".haobox.invalid"
)

// ErrOtherSecret means that the other end has not proved that it has the key.
var ErrOtherSecret = errors.New("its key differs from this node's; without a key, " +
	`cluster.conf needs the same passwords on both, until you run "haobox security key"`)

// Key is the seed of an Ed25519 key pair that both ends of a connection have.
type Key []byte

// DeriveKey derives a key that is good for only one purpose (RFC 5869). The secret must have at least 16 bytes.
func DeriveKey(secret []byte, purpose string) Key {
	seed, err := hkdf.Key(sha256.New, secret, nil, "haobox "+purpose, ed25519.SeedSize)
	if err != nil {
		panic(err) // It fails only for a short secret.
	}
	return seed
}

// MemberKey returns the key for the node API. secret is the cluster's secret, which all members derive from corosync's
// key file, or without one from the passwords in cluster.conf.
func MemberKey(secret []byte) Key { return DeriveKey(secret, "node API") }

// Keys returns the keys that this node accepts, in the order in which it tries them on others. There are several
// while the secret is being changed. conf may be nil.
func Keys(env platform.Env, conf *config.Config) (keys []Key) {
	for _, secret := range localnode.Secrets(env, conf) {
		key := MemberKey(secret)
		if !key.in(keys) {
			keys = append(keys, key)
		}
	}
	return keys
}

// weakKeys returns those of keys that are made from passwords, and not from a key file of this node. conf may be nil.
func weakKeys(env platform.Env, conf *config.Config, keys []Key) []Key {
	// Without a key file, Keys would fall back to the passwords of conf. Withholding conf prevents that, so strong has
	// only keys that come from key files.
	if localnode.SecretKey(env, conf) == nil {
		conf = nil
	}
	strong := Keys(env, conf)
	return slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return k.in(strong) })
}

func (k Key) in(keys []Key) bool {
	return slices.ContainsFunc(keys, func(other Key) bool { return bytes.Equal(k, other) })
}

// ServerName returns the name (SNI) by which a client asks for this key. A server shows the public key to nobody
// else, because a stranger could test guessed passwords against it.
func (k Key) ServerName() string {
	const size = 16 // In hexadecimal, that fits into a label of a host name, which has at most 63 characters.
	return hex.EncodeToString(DeriveKey(k, "server name")[:size]) + nameSuffix
}

func (k Key) isNamed(serverName string) bool {
	return subtle.ConstantTimeCompare([]byte(k.ServerName()), []byte(serverName)) == 1
}

// TLS returns the configuration for either end of a connection. It accepts only a peer that has the same key. name is
// what this end calls itself.
func (k Key) TLS(name string) (*tls.Config, error) {
	if len(k) != ed25519.SeedSize {
		return nil, fmt.Errorf("the key has %d bytes instead of %d", len(k), ed25519.SeedSize)
	}
	private := ed25519.NewKeyFromSeed(k)
	public := private.Public().(ed25519.PublicKey)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, fmt.Errorf("create a certificate for %q: %w", name, err)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}},
		MinVersion:   tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		ServerName: k.ServerName(), NextProtos: []string{Protocol},
		// There is no certificate chain to verify. VerifyConnection compares the peer's public key instead.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 || !public.Equal(s.PeerCertificates[0].PublicKey) {
				return ErrOtherSecret
			}
			return nil
		},
	}, nil
}

// NameOf returns what the other end calls itself, after a successful handshake with Key.TLS. Such a handshake
// guarantees that the peer has shown a certificate.
func NameOf(conn *tls.Conn) string {
	return conn.ConnectionState().PeerCertificates[0].Subject.CommonName
}
