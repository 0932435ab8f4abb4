package modclusterd

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
)

const (
	// User is the account of modclusterd.
	User = "modclusterd"
	// NodeInfoSocket is where ricci's worker writes a NodeInfo as JSON. It reads nothing there.
	NodeInfoSocket = "/run/haobox/ricci-briefing.sock"
)

// NodeInfo is all that modclusterd learns of its node. It cannot read cluster.conf or
// corosync's key, and no daemon answers it.
type NodeInfo struct {
	// View is what the node sees, and Local its name there.
	View  Cluster `json:"view"`
	Local string  `json:"local"`
	// Seed comes from the function Seed. It is nil if the cluster has no secret key.
	Seed []byte `json:"seed"`
}

// Seed derives modclusterd's secret from corosync's key (RFC 5869). It is good for nothing else.
func Seed(key []byte, cluster string) ([]byte, error) {
	return hkdf.Key(sha256.New, key, nil, "haobox modclusterd "+cluster, ed25519.SeedSize)
}

// TLS returns the configuration for both ends of a connection between nodes. All have the
// same key pair, and accept no other.
func TLS(seed []byte) (*tls.Config, error) {
	if len(seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("the secret has %d bytes instead of %d", len(seed), ed25519.SeedSize)
	}
	key := ed25519.NewKeyFromSeed(seed)
	public, blank := key.Public().(ed25519.PublicKey), &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, err := x509.CreateCertificate(rand.Reader, blank, blank, public, key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}},
		MinVersion:   tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		InsecureSkipVerify: true, // the key decides, and no authority
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 || !public.Equal(s.PeerCertificates[0].PublicKey) {
				return errors.New("it does not have the cluster's key")
			}
			return nil
		},
	}, nil
}
