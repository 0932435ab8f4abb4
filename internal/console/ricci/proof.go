package ricci

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
)

// Prove is a function of haobox's own, with which a client and a node show each other that
// they have the cluster's key. It is good for one connection. See docs/adr/0069.
const Prove = "haobox_prove"

// Binding names a TLS connection. Both ends get the same value, and a man in the middle
// cannot make two connections with one (RFC 9266).
func Binding(state tls.ConnectionState) (string, error) {
	b, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", []byte{}, 32)
	return hex.EncodeToString(b), err
}

// ClientProof is the Proof of a Request.
func ClientProof(key []byte, binding string) string { return proof(key, "client", binding, "") }

// NodeProof is the Proof of an Answer. It covers the node's name, so that one node cannot be passed off as another.
func NodeProof(key []byte, binding, node string) string { return proof(key, "node", binding, node) }

func proof(key []byte, side, binding, node string) string {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "haobox ricci %s %q %q", side, binding, node)
	return hex.EncodeToString(mac.Sum(nil))
}

// SameProof compares two proofs in constant time.
func SameProof(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }
