package truststore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster/trust"
)

func chainOf(c tls.Certificate) []*x509.Certificate { return []*x509.Certificate{c.Leaf} }

// trustIn returns the trust in a client, which must be valid.
func (n *node) trustIn(c tls.Certificate) trust.Trust {
	n.t.Helper()
	found, valid := n.Clients.find(chainOf(c), time.Now())
	if !valid {
		n.t.Errorf("%s is not trusted", c.Leaf.Subject)
	}
	return found
}

func TestClients_KeepTheFirstAndTheLatestAddresses(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		bob := issue("bob", &ourCA, nil)
		var want []string
		for i := range maxFrom + 1 {
			from := netip.MustParseAddr(fmt.Sprint("192.0.2.", i+1))
			n.Clients.Use(chainOf(bob), from, time.Now())
			if i != 1 {
				want = append(want, from.String())
			}
		}
		n.Clients.Use(chainOf(bob), desk, time.Now().Add(noteEvery))
		if diff := cmp.Diff(want, n.trustIn(bob).From); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if n := len(n.Clients.note(signedID(bob.Leaf)).Chain); n != 1 {
			t.Errorf("the note has %d certificates", n)
		}
	})
}

// TestClients_Renewal: a use is written down once an hour, and a start of ricci is not a use.
func TestClients_Renewal(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		end := n.trustIn(luci).Until
		check(t, n.Clients.Start(time.Now().Add(time.Minute)))
		n.Clients.Use(chainOf(luci), desk.Next(), time.Now().Add(-time.Minute)) // The clock is behind.
		for _, step := range []struct{ after, gains time.Duration }{{noteEvery - 1, 0}, {noteEvery, noteEvery}} {
			n.Clients.Use(chainOf(luci), desk, time.Now().Add(step.after))
			if got := n.trustIn(luci).Until.Sub(end); got != step.gains {
				t.Errorf("a use after %v gains %v", step.after, got)
			}
		}
		if n.Clients.note(trust.ID(luci.Leaf.Raw)).Chain != nil {
			t.Error("the note repeats the certificate")
		}
	})
}

// TestClients_ExpiredOnesMakeRoom: a revocation that cannot be read may be repaired, so its client's file stays.
func TestClients_ExpiredOnesMakeRoom(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		n.write(CertDir+"/clients/client_cert_old", string(asPEM(formerLuci)))
		for _, c := range []tls.Certificate{luci, formerLuci} {
			n.write(revocationPrefix+trust.ID(c.Leaf.Raw), "damaged")
		}
		for _, files := range []int{3, 2} {
			check(t, n.Clients.Add(stranger.Leaf.Raw, desk, time.Now()))
			n.trustIn(stranger)
			if got := len(must(n.Clients.files())); got != files {
				t.Errorf("%d files, want %d", got, files)
			}
			time.Sleep(trust.MaxUnused)
		}
		if _, err := n.env.FS.Stat(notePrefix + trust.ID(luci.Leaf.Raw)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the note of an expired client: %v", err)
		}
		check(t, n.Clients.Remove(formerLuci.Leaf.Raw)) // It has no note.
	})
}

func TestClients_Authorities(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		bob, other := issue("bob", &ourCA, nil), issue("other CA", nil, authority)
		n.write(authorityFile, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"+
			strings.ReplaceAll(string(asPEM(other)), "CERTIFICATE", "RETIRED")+string(asPEM(ourCA)))
		n.knows("by a block of another type", issue("eve", &other, nil), false)
		check(t, n.Clients.Add(bob.Leaf.Raw, desk, time.Now().Add(-trust.MaxUnused)))
		n.knows("by the authority, after the password's trust has expired", bob, true)
	})
}

func TestClients_DiskFaultsGiveNoTrust(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		for _, disk := range []faulty{{n.env.FS, "read", revocationPrefix}, {n.env.FS, "write", notePrefix}} {
			c, der := &Clients{FS: disk}, stranger.Leaf.Raw
			added, granted := c.Add(der, desk, time.Now()), c.Grant(der, time.Now())
			if !errors.Is(added, fs.ErrPermission) || !errors.Is(granted, fs.ErrPermission) {
				t.Errorf("cannot %s: Add returns %v, and Grant %v", disk.call, added, granted)
			}
			n.knows("cannot "+disk.call, stranger, false)
		}
	})
}

func TestClients_UnreadableRevocationCounts(t *testing.T) {
	onNode(t, func(_ *testing.T, n *node) {
		n.write(revocationPrefix+trust.ID(luci.Leaf.Raw), "damaged")
		n.knows("with a damaged revocation", luci, false)
	})
}

// TestClients_AreListed: the list says who is trusted, why, and since when.
func TestClients_AreListed(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		branch := issue("branch", &ourCA, authority)
		n.knows("through an intermediate authority", issue("bob", &branch, nil), true)
		check(t, n.Clients.Add([]byte("not a certificate"), desk, time.Now()))
		var got []string
		for _, x := range n.trusts() {
			got = append(got, fmt.Sprintf("%s by %s since %d", x.Name, x.By, x.Since.UTC().Year()))
		}
		for _, want := range []string{
			"luci by ricci's password since 2000", " by ricci's password since 2000",
			"bob by authority CA since 2000", "CA by auth_CAs.pem since 1990",
		} {
			if !slices.Contains(got, want) {
				t.Errorf("%q lacks %q", got, want)
			}
		}
	})
}

func TestClients_AddNeedsItsFolder(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		for _, call := range []string{"list", "mkdir"} {
			c := &Clients{FS: faulty{n.env.FS, call, "/clients"}}
			if err := c.Add(stranger.Leaf.Raw, desk, time.Now()); !errors.Is(err, fs.ErrPermission) {
				t.Errorf("cannot %s: got %v", call, err)
			}
		}
	})
}

// TestClients_Limit: a client that gives the password again takes no second place.
func TestClients_Limit(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		check(t, n.Clients.Add(luci.Leaf.Raw, desk, time.Now()))
		file := n.env.FS.Path(must(n.Clients.files())[0].file)
		for i := range MaxTrusted - 2 {
			check(t, os.Link(file, fmt.Sprint(file, i)))
		}
		check(t, n.Clients.Add(formerLuci.Leaf.Raw, desk, time.Now()))
		if n.Clients.Add(stranger.Leaf.Raw, desk, time.Now()) == nil {
			t.Errorf("more than %d clients are trusted", MaxTrusted)
		}
	})
}
