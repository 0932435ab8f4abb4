package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster/trust"
)

func chainOf(c tls.Certificate) []*x509.Certificate { return []*x509.Certificate{c.Leaf} }

// trustIn returns the trust in a client, which must be valid.
func (d *door) trustIn(c tls.Certificate) trust.Trust {
	d.t.Helper()
	found, valid := d.Clients.find(chainOf(c), time.Now())
	if !valid {
		d.t.Errorf("%s is not trusted", c.Leaf.Subject)
	}
	return found
}

func TestClients_KeepTheFirstAndTheLatestAddresses(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		bob := issue("bob", &ourCA, nil)
		var want []string
		for i := range maxFrom + 1 {
			from := netip.MustParseAddr(fmt.Sprint("192.0.2.", i+1))
			d.Clients.Use(chainOf(bob), from, time.Now())
			if i != 1 {
				want = append(want, from.String())
			}
		}
		d.Clients.Use(chainOf(bob), desk, time.Now().Add(noteEvery))
		if diff := cmp.Diff(want, d.trustIn(bob).From); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if n := len(d.Clients.note(signedID(bob.Leaf)).Chain); n != 1 {
			t.Errorf("the note has %d certificates", n)
		}
	})
}

// TestClients_Renewal: a use is written down once an hour, and a start of ricci is not a use.
func TestClients_Renewal(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		end := d.trustIn(luci).Until
		check(t, d.Clients.Start(time.Now().Add(time.Minute)))
		d.Clients.Use(chainOf(luci), desk.Next(), time.Now().Add(-time.Minute)) // The clock is behind.
		for _, step := range []struct{ after, gains time.Duration }{{noteEvery - 1, 0}, {noteEvery, noteEvery}} {
			d.Clients.Use(chainOf(luci), desk, time.Now().Add(step.after))
			if got := d.trustIn(luci).Until.Sub(end); got != step.gains {
				t.Errorf("a use after %v gains %v", step.after, got)
			}
		}
		if d.Clients.note(trust.ID(luci.Leaf.Raw)).Chain != nil {
			t.Error("the note repeats the certificate")
		}
	})
}

// TestClients_ExpiredOnesMakeRoom: a revocation that cannot be read may be repaired, so its client's file stays.
func TestClients_ExpiredOnesMakeRoom(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.write(CertDir+"/clients/client_cert_old", string(asPEM(formerLuci)))
		for _, c := range []tls.Certificate{luci, formerLuci} {
			d.write(revocationPrefix+trust.ID(c.Leaf.Raw), "damaged")
		}
		for _, files := range []int{3, 2} {
			check(t, d.Clients.Add(stranger.Leaf.Raw, desk, time.Now()))
			d.trustIn(stranger)
			if got := len(must(d.Clients.files())); got != files {
				t.Errorf("%d files, want %d", got, files)
			}
			time.Sleep(trust.MaxUnused)
		}
		if _, err := d.env.FS.Stat(notePrefix + trust.ID(luci.Leaf.Raw)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the note of an expired client: %v", err)
		}
		check(t, d.Clients.Remove(formerLuci.Leaf.Raw)) // It has no note.
	})
}

func TestClients_Authorities(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		bob, other := issue("bob", &ourCA, nil), issue("other CA", nil, authority)
		d.write(authorityFile, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"+
			strings.ReplaceAll(string(asPEM(other)), "CERTIFICATE", "RETIRED")+string(asPEM(ourCA)))
		d.knows("by a block of another type", issue("eve", &other, nil), false)
		check(t, d.Clients.Add(bob.Leaf.Raw, desk, time.Now().Add(-trust.MaxUnused)))
		d.knows("by the authority, after the password's trust has expired", bob, true)
	})
}

func TestClients_DiskFaultsGiveNoTrust(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		for _, disk := range []faulty{{d.env.FS, "read", revocationPrefix}, {d.env.FS, "write", notePrefix}} {
			c, der := &Clients{FS: disk}, stranger.Leaf.Raw
			added, granted := c.Add(der, desk, time.Now()), c.Grant(der, time.Now())
			if !errors.Is(added, fs.ErrPermission) || !errors.Is(granted, fs.ErrPermission) {
				t.Errorf("cannot %s: Add returns %v, and Grant %v", disk.call, added, granted)
			}
			d.knows("cannot "+disk.call, stranger, false)
		}
	})
}
