// Package trust has the types for the clients and nodes that a cluster trusts, and for revoking that trust. It does no
// I/O, because package truststore keeps the records of a node. docs/design.md has the rules.
package trust

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"slices"
	"strings"
	"time"
	"unicode"
)

// MaxUnused is how long a client stays trusted without a request. Our choice: a client may be used only once a
// quarter, or run on a spare node that stays off for months.
const MaxUnused = 180 * 24 * time.Hour

// Kind is the type of credential on which a trust is based.
type Kind string

// These are the kinds of trust.
const (
	// Client is a certificate whose owner has given the password of ricci, the management agent of a node.
	Client Kind = "client"
	// Authority is a certificate in auth_CAs.pem.
	Authority Kind = "authority"
	// Signed is a client that has shown a certificate of an Authority.
	Signed Kind = "signed"
	// Invitation is a token of "haobox node invite".
	Invitation Kind = "invitation"
	// Key is the secret that the members of the cluster share.
	Key Kind = "key"
)

// Trust says who is trusted, since when, by whom and until when.
type Trust struct {
	// ID is a SHA-256 in hexadecimal. For Client and Authority it is that of the certificate.
	ID   string `json:"id"`
	Kind Kind   `json:"kind"`
	// Program, Name and Machine are what a certificate claims. Nobody has checked them.
	Program string `json:"program,omitempty"`
	Name    string `json:"name"`
	Machine string `json:"machine,omitempty"`
	// From are the addresses from which it came, or for an invitation may come.
	From  []string  `json:"from,omitempty"`
	Since time.Time `json:"since,omitzero"`
	By    string    `json:"by"`
	// Until is zero if there is no end. If Renews is set, each use extends it.
	Until  time.Time `json:"until,omitzero"`
	Renews bool      `json:"renews,omitempty"`
	// HeldBy are the nodes that have its private key.
	HeldBy []string `json:"held_by,omitempty"`
	// Nodes are those that have this trust. Merge sets them.
	Nodes []string `json:"nodes,omitempty"`
}

// ID returns the ID of a certificate (DER), a key or a secret.
func ID(of []byte) string {
	sum := sha256.Sum256(of)
	return hex.EncodeToString(sum[:])
}

// IsID reports whether a text is a whole ID.
func IsID(text string) bool {
	return len(text) == 2*sha256.Size && strings.Trim(text, "0123456789abcdef") == ""
}

// Short returns the abbreviation of an ID that people read and type.
func Short(id string) string { return id[:min(len(id), 16)] }

// Of returns what a certificate says about its owner. The machine is its last DNS name other than localhost.
func Of(cert *x509.Certificate) Trust {
	t := Trust{
		ID: ID(cert.Raw), Name: Clean(cert.Subject.CommonName),
		Program: Clean(strings.Join(cert.Subject.OrganizationalUnit, " ")),
	}
	for _, name := range cert.DNSNames {
		if name != "localhost" {
			t.Machine = Clean(name)
		}
	}
	return t
}

// Clean makes a foreign text short, and harmless to a terminal and to a list.
func Clean(text string) string {
	const most = 100 // characters: a user and a host name
	runes := []rune(text)
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || r == '"' {
			return '?'
		}
		return r
	}, string(runes[:min(len(runes), most)]))
}

// Who describes the owner in a few words.
func (t Trust) Who() string {
	who := t.Name
	if t.Program != "" {
		who = t.Program + ", " + who
	}
	namesMachine := t.Kind == Invitation || strings.HasSuffix(who, "@"+t.Machine)
	if t.Machine != "" && !namesMachine {
		who += " on " + t.Machine
	}
	return who
}

// Stamp is the form of times in lists.
const Stamp = "2006-01-02 15:04"

// Term says until when the trust lasts, in the local time zone.
func (t Trust) Term() string {
	switch {
	case t.Until.IsZero():
		return "no expiry"
	case t.Renews:
		return t.Until.Local().Format(time.DateOnly) + " if unused"
	}
	return t.Until.Local().Format(Stamp)
}

// Merge adds the list of a node to all, which it modifies and returns, sorted by kind and age. A trust that several
// nodes have gets the earliest Since and the latest Until, where a zero Until is later than any other.
func Merge(all []Trust, node string, list []Trust) []Trust {
	for _, t := range list {
		i := slices.IndexFunc(all, func(o Trust) bool { return o.ID == t.ID })
		if i < 0 {
			t.Nodes = []string{node}
			all = append(all, t)
			continue
		}
		o := &all[i]
		o.Nodes, o.From = union(o.Nodes, node), union(o.From, t.From...)
		if t.Since.Before(o.Since) {
			o.Since = t.Since
		}
		endsLater := t.Until.IsZero() || t.Until.After(o.Until)
		if !o.Until.IsZero() && endsLater {
			o.Until, o.Renews = t.Until, t.Renews
		}
	}
	slices.SortStableFunc(all, func(a, b Trust) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), a.Since.Compare(b.Since))
	})
	return all
}

func union(list []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(list, more))))
}
