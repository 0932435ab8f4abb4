package server

import (
	"context"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/platform"
)

var desk = netip.MustParseAddr("192.0.2.1")

// confWith returns a cluster.conf of the cluster c.
func confWith(version int, nodes ...string) string {
	text := fmt.Sprintf(`<cluster name="c" config_version="%d"><clusternodes>`, version)
	for i, n := range nodes {
		text += fmt.Sprintf(`<clusternode name=%q nodeid="%d"/>`, n, i+1)
	}
	return text + "</clusternodes></cluster>"
}

func inviteN2(env platform.Env, from ...string) (ricci.Invitation, error) {
	conf := config.Decode(must(config.Parse("", []byte(confWith(1, "n2")))))
	return Invite(env, conf, Guest{Node: "n2", By: "ann", From: from}, time.Hour)
}

// write gives each file a time of its own, which a fast disk does not.
func (d *door) write(name, text string) {
	time.Sleep(time.Second)
	check(d.t, errors.Join(d.env.FS.MkdirAll(path.Dir(name), 0o700), d.env.FS.WriteFile(name, []byte(text), 0o600),
		os.Chtimes(d.env.FS.Path(name), time.Now(), time.Now())))
}

func (d *door) trusts() []trust.Trust { return must(d.Clients.List(must(d.worker.conf()), time.Now())) }

func (d *door) end(e trust.Revocation) {
	check(d.t, d.Clients.Revoke(must(d.worker.conf()), time.Now(), e))
}

func (d *door) knows(what string, cert tls.Certificate, want bool) {
	d.t.Helper()
	conn := d.dial(desk.String())
	defer conn.Close()
	if a := must(ricci.NewConn(tls.Client(conn, as(cert))).Hello()); a.Authenticated != want {
		d.t.Errorf("%s: trusted=%t, want %t", what, a.Authenticated, want)
	}
}

func TestTrust_ListsEachKind(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.invite()
		d.greetFrom("192.0.2.5", issue("bob", &ourCA, nil))
		d.write(CertDir+"/clients/client_cert_old", string(asPEM(issue("localhost", nil, nil))))
		var got []string
		for _, x := range d.trusts() {
			got = append(got,
				fmt.Sprintf("%s|%s|%s|%s|%t|%t", x.Kind, x.Who(), x.From, x.By, !x.Since.IsZero(), !x.Until.IsZero()))
		}
		slices.Sort(got)
		if diff := cmp.Diff([]string{
			"authority|CA|[]|auth_CAs.pem|true|true",
			"client|localhost|[]|ricci's password|true|false",
			"client|luci|[192.0.2.1]|ricci's password|true|true",
			"invitation|node n2|[]|invitation of ann|true|true",
			"key|the members|[]|" + corosyncconf.KeyPath + "|true|false",
			"signed|bob|[192.0.2.5]|authority CA|true|true",
		}, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestTrust_EndsWithoutUse(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		inUse, forgotten := issue("localhost", nil, nil), issue("localhost", nil, nil)
		d.write(CertDir+"/clients/client_cert_a", string(asPEM(inUse)))
		d.write(CertDir+"/clients/client_cert_b", string(asPEM(forgotten)))
		start := time.Now().Add(2 * trust.MaxUnused) // the files are old when this release comes
		check(t, d.Clients.Start(start))
		use := func(c tls.Certificate, after time.Duration) bool {
			return d.Clients.Use([]*x509.Certificate{c.Leaf}, desk, start.Add(after))
		}
		got := []bool{use(inUse, trust.MaxUnused-1), use(inUse, -10*trust.MaxUnused), use(inUse, trust.MaxUnused),
			use(forgotten, trust.MaxUnused),
			use(inUse, 2*trust.MaxUnused-1)}
		if diff := cmp.Diff([]bool{true, true, true, false, false}, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestRevoke_EndsOpenConnections(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		idle, _ := d.greet(luci)
		waits := func(d time.Duration) func(context.Context) { return func(context.Context) { time.Sleep(d) } }
		answers := make(chan error)
		for _, wait := range []func(context.Context){waits(revokeLimit / 2), waits(10 * revokeLimit)} {
			c, _ := d.greet(luci)
			d.worker.LockConfig = func(ctx context.Context) (func(), error) {
				wait(ctx)
				return nil, errors.New("news")
			}
			go func() { _, err := c.Do(changeTo("2")); answers <- err }()
			synctest.Wait()
		}
		d.end(trust.Revocation{ID: trust.ID(luci.Leaf.Raw)})
		if soon, late := <-answers, <-answers; !errors.Is(soon, ricci.AuthenticationRequired) ||
			late == nil || errors.As(late, new(ricci.Code)) {
			t.Errorf("requests under way got %v and %v, want a refusal and the end of the connection", soon, late)
		}
		if got := remainingDocuments(idle); got != "" {
			t.Errorf("the idle connection lasted until %q", got)
		}
		time.Sleep(10 * revokeLimit)
	})
}

// TestRevoke_KeyChangesDuringABatch: who has proved the old key does not get the new one.
func TestRevoke_KeyChangesDuringABatch(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		s := &session{l: d.Listener, certs: []*x509.Certificate{stranger.Leaf}, place: d.Room.Admit(closedPipe()),
			proof: &ricci.Request{Function: ricci.Prove, Binding: "b", Proof: ricci.ClientProof([]byte("old"), "b")}}
		defer s.place.Close()
		for key, want := range map[string]ricci.Code{"old": ricci.OK, "new": ricci.AuthenticationRequired} {
			d.worker.Key = func(*config.Config) []byte { return []byte(key) }
			if a := s.unlessRevoked(t.Context(), ricci.Run("haobox", "get_key"), &ricci.Answer{}); a.Code != want {
				t.Errorf("with the %s key on the node, the answer has code %d, want %d", key, a.Code, want)
			}
		}
	})
}

func closedPipe() net.Conn {
	near, far := net.Pipe()
	far.Close()
	return near
}

// twin returns a certificate with the same content and another valid signature.
func twin(c tls.Certificate) tls.Certificate {
	var whole struct {
		Content, Algorithm asn1.RawValue
		Signature          asn1.BitString
	}
	var sig struct{ R, S *big.Int }
	must(asn1.Unmarshal(c.Leaf.Raw, &whole))
	must(asn1.Unmarshal(whole.Signature.Bytes, &sig))
	sig.S.Sub(elliptic.P256().Params().N, sig.S)
	b := must(asn1.Marshal(sig))
	whole.Signature = asn1.BitString{Bytes: b, BitLength: 8 * len(b)}
	return tls.Certificate{Certificate: [][]byte{must(asn1.Marshal(whole))}, PrivateKey: c.PrivateKey}
}

func TestRevoke_ClientsOfAnAuthority(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		ann, bob, cem := issue("ann", &ourCA, nil), issue("bob", &ourCA, nil), issue("cem", &ourCA, nil)
		d.knows("a twin", twin(ann), true)
		check(t, d.Clients.Add(bob.Leaf.Raw, desk, time.Now()))
		d.end(trust.Revocation{ID: signedID(ann.Leaf)})
		d.end(trust.Revocation{ID: trust.ID(bob.Leaf.Raw)})
		for _, c := range []tls.Certificate{ann, twin(ann), bob, twin(bob)} {
			d.knows("a revoked client", c, false)
		}
		d.end(trust.Revocation{ID: trust.ID(ourCA.Leaf.Raw), Until: time.Now().Add(time.Minute)})
		d.knows("before the authority's end", cem, true)
		time.Sleep(time.Minute)
		d.knows("after the authority's end", cem, false)
	})
}

// TestRevoke_ComesLate is a node that was down.
func TestRevoke_ComesLate(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		exchange := func(cluster string, e trust.Revocation) error {
			_, err := d.Clients.Exchange(must(d.worker.conf()), time.Now(),
				fmt.Appendf(nil, `{"ends":[{"id":%q,"cluster":%q,"at":%s}]}`, e.ID, cluster, must(e.At.MarshalJSON())))
			return err
		}
		e := trust.Revocation{ID: trust.ID(luci.Leaf.Raw), At: time.Now().Add(-time.Second)}
		check(t, exchange("c", e))
		d.knows("the password came after the revocation", luci, true)
		e.At = time.Now().Add(time.Hour) // by another clock
		if exchange("other", e) == nil || exchange("c", trust.Revocation{ID: "../clients/x"}) == nil {
			t.Error("an end of another cluster, or with a path for an ID, was taken")
		}
		d.knows("after refused ends", luci, true)
		check(t, exchange("c", e))
		d.knows("revoked", luci, false)
		c, _ := d.greet(luci)
		d.ask(c, "the password", login(rightPassword), ricci.OK, true)
		check(t, exchange("c", e))
		d.knows("the same end again", luci, true)
		d.write(revocationPrefix+e.ID, "damaged")
		d.knows("an end that cannot be read", luci, false)
	})
}

func TestInvitation_EndsWithItsNode(t *testing.T) {
	byHand := func(version int, nodes ...string) func(*door) {
		return func(d *door) { d.write(config.Path, confWith(version, nodes...)) }
	}
	byRicci := func(version int, nodes ...string) func(*door) {
		return func(d *door) {
			check(d.t,
				d.worker.replace(d.t.Context(), must(config.Parse("", []byte(confWith(version, nodes...)))), nil))
		}
	}
	revoked := func(d *door) {
		d.end(trust.Revocation{
			ID: d.trusts()[slices.IndexFunc(d.trusts(),
				func(x trust.Trust) bool { return x.Kind == trust.Invitation })].ID,
		})
	}
	for name, tc := range map[string]struct {
		steps []func(*door)
		works bool
	}{
		"another node is added": {[]func(*door){byHand(2, "n2", "n3")}, true},
		"ricci sees each version": {
			[]func(*door){byRicci(2, "n2"), byRicci(2, "n2"), byRicci(3, "n2"), byRicci(4, "n2")}, true,
		},
		"removed":              {[]func(*door){byHand(2)}, false},
		"added again by hand":  {[]func(*door){byHand(2), byHand(3, "n2")}, false},
		"added again by ricci": {[]func(*door){byRicci(2), byRicci(2, "n2")}, false},
		"the old file is back": {[]func(*door){byHand(2), byHand(1, "n2")}, false},
		"revoked":              {[]func(*door){revoked}, false},
		"revoked with " +
			"its node": {
			[]func(*door){byHand(2), func(d *door) { d.end(trust.OfNode("n2", nil, "")) }, byHand(2, "n2")}, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			atDoor(t, func(t *testing.T, d *door) {
				token := d.invite()
				for _, step := range tc.steps {
					step(d)
				}
				listed := slices.ContainsFunc(d.trusts(), func(x trust.Trust) bool {
					return x.Kind == trust.Invitation
				})
				if err := d.show(token, desk.String()); (err == nil) != tc.works || listed != tc.works {
					t.Errorf("want works=%t, but it is listed=%t and gets %v", tc.works, listed, err)
				}
			})
		})
	}
}

// show shows the secret of an invitation from an address.
func (d *door) show(secret, from string) error {
	_, err := ShowInvitation(d.env.Env, must(d.worker.conf()),
		Visitor{Token: secret, Claim: "claim", From: netip.AddrPortFrom(netip.MustParseAddr(from), FirstUserPort-1)})
	return err
}

func TestInvitation_IsForAnAddressAndATime(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		want := func(what, secret, from string, want error) {
			t.Helper()
			if err := d.show(secret, from); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
		named := must(inviteN2(d.env.Env, "192.0.2.2", "2001:db8::2")).Secret
		want("another address", named, "192.0.2.66", ErrNotGuest)
		want("the second address", named, "2001:db8::2", nil)
		want("the name of its file", trust.ID([]byte(named)), "192.0.2.2", ErrNotInvited)
		check(t, EndInvitation(d.env.FS, named))
		want("used", named, "192.0.2.2", ErrNotInvited)

		open := must(Invite(d.env.Env, must(d.worker.conf()), Guest{New: true}, time.Hour)).Secret
		end := time.Now().Add(time.Hour)
		want("the first machine", open, "192.0.2.3", nil)
		want("a second machine", open, "192.0.2.4", ErrNotGuest)
		d.write(config.Path, confWith(7))
		time.Sleep(time.Until(end) - time.Second)
		want("again, in its last second", open, "192.0.2.3", nil)
		time.Sleep(time.Second)
		want("expired", open, "192.0.2.3", ErrNotInvited)
		if left := must(readInvitations(d.env.FS)); len(left) > 0 {
			t.Errorf("an expired invitation is kept: %v", left)
		}
	})
}

func TestWipe(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		conf := `<cluster name="c"><fencedevice passwd="hush"/><fencedevice passwd_file="/etc/cluster/pw"/>` +
			`<fencedevice passwd_file="/shared/pw"/></cluster>`
		for name := range strings.FieldsSeq(
			`/etc/cluster/cluster.conf /etc/cluster/cluster.conf.old /etc/cluster/old/copy.xml
			/run/haobox/cluster.conf /run/haobox/cluster.conf.next /var/lib/haobox/cluster.conf
			/root/.ccs/backup/c-1.conf`) {
			d.write(name, conf)
		}
		for name := range strings.FieldsSeq(
			`/etc/cluster/.cluster.conf.swp /etc/cluster/pw /etc/cluster/secrets/vm /etc/corosync/authkey.new
			/var/lib/haobox/ricci/7 /shared/pw /etc/cluster/script /etc/cluster/keep-corosync-conf`) {
			d.write(name, "hush")
		}
		d.write(corosyncconf.Path, corosyncconf.Marker)
		d.write("/root/.ccs/backup/other-1.conf", `<cluster name="other"/>`)
		d.write("/root/.ccs/cacert.pem", string(asPEM(stranger)))
		d.invite()
		before := d.state()
		if _, err := Wipe(d.env.Env, "other", "", nil); err == nil || !cmp.Equal(before, d.state()) {
			t.Errorf("the wipe of another cluster got %v, or has changed something", err)
		}
		broken, stop := d.env.Env, func() error { return nil }
		broken.FS = faulty{broken.FS, "remove", "authkey"}
		if _, err := Wipe(broken, "c", "", stop); err == nil {
			t.Error("the key is left, but the wipe reports success")
		}
		r := must(Wipe(d.env.Env, "c", "", stop))
		if again := must(Wipe(d.env.Env, "c", "", stop)); again.Left != nil {
			t.Errorf("a second wipe leaves to do: %q", again.Left)
		}
		want := []string{"etc/cluster/script", "programs", "root/.ccs/backup/other-1.conf",
			"root/.ccs/cacert.pem", "shared/pw",
			CertDir[1:] + "/auth_CAs.pem", CertDir[1:] + "/cacert.pem"}
		if diff := cmp.Diff(want, slices.Sorted(maps.Keys(d.state()))); diff != "" {
			t.Errorf("files that are left (-want +got):\n%s", diff)
		}
		if len(r.Left) != 1 || !strings.Contains(r.Left[0], "/shared/pw") ||
			!slices.ContainsFunc(r.Trusts, func(x trust.Trust) bool {
				return x.ID == trust.ID(stranger.Leaf.Raw)
			}) {
			t.Errorf("the report is %+v", r)
		}
	})
}
