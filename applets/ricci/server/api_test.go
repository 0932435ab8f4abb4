package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/platformtest"
)

var (
	forConsoles = rpc.Operation[rpc.None, rpc.Origin]{Name: "test.change", Permission: access.Configure}
	forRoot     = rpc.Operation[rpc.None, rpc.Origin]{Name: "test.root", Permission: access.Root}
)

// setKey gives the node a key that consists of one letter, and returns that of its members.
func (d *door) setKey(t *testing.T, letter string) peer.Key {
	check(t, d.worker.Env.FS.WriteFile(corosyncconf.KeyPath, bytes.Repeat([]byte(letter), 256), 0o600))
	return peer.Keys(d.worker.Env, nil)[0]
}

// offerAPI gives the node two operations that run work, and return who has asked.
func (d *door) offerAPI(work func(context.Context) error) {
	handler := func(ctx context.Context, _ rpc.None) (rpc.Origin, error) { return rpc.OriginOf(ctx), work(ctx) }
	env := d.worker.Env
	env.Getenv = func(key string) string { return map[string]string{localnode.NodeVariable: "n1"}[key] }
	d.Operations = rpc.Table{
		forConsoles.Handle(handler), forRoot.Handle(handler),
		peer.GetCredentials.Handle(peer.Host{Env: env}.Credentials),
	}
	d.API, d.Keyring = d.Operations, peer.NewKeyring(d.Operations)
}

// greetWithKey opens a member's connection for XML.
func (d *door) greetWithKey(t *testing.T) *ricci.Conn {
	d.offerAPI(nil)
	settings := must(d.setKey(t, "a").TLS("n2"))
	settings.NextProtos = nil
	c := ricci.NewConn(tls.Client(d.dial(desk.String()), settings))
	must(c.Hello())
	return c
}

// call makes a call that claims to come from the node n3.
func (d *door) call(t *testing.T, settings *tls.Config, operation string) (who rpc.Origin, err error) {
	settings.NextProtos = []string{peer.Protocol}
	r := rpc.Request{Operation: operation, Origin: rpc.Origin{User: "ann", Node: "n3"}}
	reply, err := peer.Over(tls.Client(d.dial(desk.String()), settings)).Call(t.Context(), r, func(string) {})
	if err != nil {
		return who, err
	}
	if reply.Error != nil {
		return who, reply.Error
	}
	return who, json.Unmarshal(reply.Output, &who)
}

func TestAPI_Certificates(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		calls := 0
		d.offerAPI(func(context.Context) error { calls++; return nil })
		for _, c := range certificates {
			calls = 0
			_, rootErr := d.call(t, as(c.cert), forRoot.Name)
			who, err := d.call(t, as(c.cert), forConsoles.Name)
			if c.is < pinned && (calls > 0 || err == nil) {
				t.Errorf("%s: it was let in", c.name)
			}
			if c.is >= pinned && (calls != 1 || rpc.CodeOf(rootErr) != rpc.Forbidden ||
				who != rpc.Origin{User: "ann", Console: c.cert.Leaf.Subject.CommonName}) {
				t.Errorf("%s: %d calls as %+v: %v, and for root %v", c.name, calls, who, err, rootErr)
			}
		}
		want := "test.change; certificate " + trust.ID(luci.Leaf.Raw) + `, name "luci", user "ann"`
		if !strings.Contains(d.log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, d.log.String())
		}
	})
}

func TestAPI_Keys(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.offerAPI(func(ctx context.Context) error { return d.Clock.Sleep(ctx, 5*time.Second) })
		old := d.setKey(t, "a")
		if who, err := d.call(t, must(old.TLS("n2")), forRoot.Name); (who != rpc.Origin{User: "ann", Node: "n2"}) {
			t.Errorf("a member is %+v: %v", who, err)
		}
		key := d.setKey(t, "b")
		if _, err := d.call(t, must(old.TLS("n2")), forRoot.Name); !errors.Is(err, peer.ErrOtherSecret) {
			t.Errorf("with the old key: %v", err)
		}
		copied := tls.Certificate{
			Certificate: must(key.TLS("n2")).Certificates[0].Certificate,
			PrivateKey:  must(old.TLS("n2")).Certificates[0].PrivateKey,
		}
		for name, cert := range map[string]tls.Certificate{"none": {}, "a console's": luci, "a copy": copied} {
			eavesdropper := as(cert)
			eavesdropper.ServerName = key.ServerName()
			if _, err := d.call(t, eavesdropper, forRoot.Name); err == nil {
				t.Errorf("the server name and the certificate %q are enough", name)
			}
		}
		guesser := as(stranger)
		guesser.ServerName = old.ServerName()
		conn := tls.Client(d.dial(desk.String()), guesser)
		must(ricci.NewConn(conn).Hello())
		if shown := conn.ConnectionState().PeerCertificates; len(shown) != 1 || !shown[0].Equal(nodeCert.Leaf) {
			t.Error("a stranger is shown more than the node's own certificate")
		}
	})
}

// TestAPI_Guests: a machine that wants to join needs no certificate, and the worker learns its address.
func TestAPI_Guests(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		var who rpc.Origin
		d.Room.Places.Talking = 2
		d.Guests = invitation.NewGuests(rpc.Table{
			invitation.GetCertificate.Handle(func(context.Context, rpc.None) (invitation.KeyPair, error) {
				key, err := x509.MarshalPKCS8PrivateKey(nodeCert.PrivateKey)
				return invitation.KeyPair{Certificate: nodeCert.Leaf.Raw, Key: key}, err
			}),
			invitation.Claim.Handle(func(ctx context.Context, _ invitation.Visit) (invitation.Claimed, error) {
				who = rpc.OriginOf(ctx)
				return invitation.Claimed{}, nil
			}),
			invitation.Report.Handle(func(ctx context.Context, _ invitation.Visit) (rpc.None, error) {
				return rpc.None{}, d.flood(ctx)
			}),
		})
		settings := as(tls.Certificate{})
		settings.NextProtos = []string{invitation.Protocol}
		node := peer.Over(tls.Client(d.dial(desk.String()), settings))
		_, err := invitation.Report.Call(t.Context(), node, invitation.Visit{Secret: "secret"})
		if err != nil || who.Guest.Addr() != desk {
			t.Errorf("the guest is %+v: %v", who, err)
		}
	})
}

func TestAPI_Withholds(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.offerAPI(func(context.Context) error { return errors.New(api.WithAnswer("it fails", "hush")) })
		if _, err := d.call(t, as(luci), forConsoles.Name); err == nil || err.Error() != "it fails" {
			t.Errorf("a console is told %v", err)
		}
		d.offerAPI(func(context.Context) error { return d.Clients.Remove(luci.Leaf.Raw) })
		if _, err := d.call(t, as(luci), forConsoles.Name); err == nil {
			t.Error("a console that was revoked during its call gets the output")
		}
	})
}

func TestAPI_ChangeOutlivesItsConsole(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		for _, revoked := range []bool{false, true} {
			settings, raw, ended := as(luci), d.dial(desk.String()), make(chan error, 1)
			settings.NextProtos = []string{peer.Protocol}
			d.offerAPI(func(ctx context.Context) error {
				raw.Close()
				if revoked {
					_ = d.Clients.Remove(luci.Leaf.Raw)
				}
				ended <- d.Clock.Sleep(ctx, 2*revokeLimit)
				return nil
			})
			_, _ = forConsoles.Call(t.Context(), peer.Over(tls.Client(raw, settings)), rpc.None{})
			if err := <-ended; (err != nil) != revoked {
				t.Errorf("revoked %v: the change has ended with %v", revoked, err)
			}
			time.Sleep(time.Minute)
		}
	})
}

// flood has strangers take two places for talking and more, and returns the error of a call that has given way.
func (d *door) flood(ctx context.Context) error {
	for range 3 {
		d.greet(stranger)
	}
	return d.Clock.Sleep(ctx, time.Second)
}

func TestAPI_CallsOutlastStrangers(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.Room.Places.Talking = 2
		d.offerAPI(d.flood)
		for name, settings := range map[string]*tls.Config{"luci": as(luci), "n2": must(d.setKey(t, "a").TLS("n2"))} {
			if _, err := d.call(t, settings, forConsoles.Name); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestAPI_Handshake(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.offerAPI(nil)
		key := d.setKey(t, "a")
		conn := tls.Client(d.dial(desk.String()), must(key.TLS("n2")))
		check(t, conn.Handshake())
		if shown := conn.ConnectionState().PeerCertificates; !shown[len(shown)-1].Equal(nodeCert.Leaf) {
			t.Error("a member is not shown the node's own certificate")
		}
		for _, protocols := range [][]string{nil, {peer.Protocol}} {
			old := as(luci)
			old.NextProtos, old.MaxVersion = protocols, tls.VersionTLS12
			if err := tls.Client(d.dial(desk.String()), old).Handshake(); (err == nil) != (protocols == nil) {
				t.Errorf("TLS 1.2 for %q: %v", protocols, err)
			}
		}
		synctest.Wait()
		d.Keyring = peer.NewKeyring(rpc.Table{})
		if _, err := d.call(t, must(key.TLS("n2")), forRoot.Name); err == nil || errors.Is(err, peer.ErrOtherSecret) {
			t.Errorf("while the worker does not answer, a member is told %v", err)
		}
	})
}

func TestAPI_TrustIsCheckedBeforeAndAfterTheRequest(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		d.offerAPI(func(context.Context) error { t.Error("a revoked console was served"); return nil })
		settings := as(luci)
		settings.NextProtos, d.TLS.SessionTicketsDisabled = []string{peer.Protocol}, true
		conn := tls.Client(d.dial(desk.String()), settings)
		check(t, conn.Handshake())
		synctest.Wait()
		check(t, d.Clients.Remove(luci.Leaf.Raw))
		_, _ = forConsoles.Call(t.Context(), peer.Over(conn), rpc.None{})

		conn = tls.Client(d.dial(desk.String()), settings)
		must(io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"))
		if answer, _ := io.ReadAll(conn); !bytes.HasPrefix(answer, []byte("HTTP/1.0 401")) {
			t.Errorf("a stranger is told %q", answer)
		}
	})
}

// aimed is the input of an operation that acts on something.
type aimed struct{ Name string }

func (x aimed) Target() string { return x.Name }

// Only what every viewer may read stays out of the log. A read ends with its client.
func TestAPI_Reads(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		for _, op := range []rpc.Operation[aimed, rpc.None]{
			{Name: "test.view", Permission: access.View, ReadOnly: true},
			{Name: "test.secret", Permission: access.Configure, ReadOnly: true},
			{Name: "test.touch", Permission: access.View},
		} {
			settings, raw, ended := as(luci), d.dial(desk.String()), make(chan error, 1)
			settings.NextProtos = []string{peer.Protocol}
			d.Operations = rpc.Table{op.Handle(func(ctx context.Context, _ aimed) (rpc.None, error) {
				rpc.Progress(ctx, api.WithAnswer("it fails", "hush"))
				ended <- d.Clock.Sleep(ctx, time.Second)
				return rpc.None{}, nil
			})}
			d.API = d.Operations
			r, told := rpc.Request{Operation: op.Name, Input: []byte(`{"Name":"web"}`)}, ""
			hangUp := func(line string) { told = line; raw.Close() }
			_, _ = peer.Over(tls.Client(raw, settings)).Call(t.Context(), r, hangUp)
			err, logged := <-ended, strings.Contains(d.log.String(), op.Name+` "web";`)
			if told != "it fails" || (err != nil) != op.ReadOnly || logged == (op.Name == "test.view") {
				t.Errorf("%s has told %q and ended with %v; the log:\n%s", op.Name, told, err, d.log.String())
			}
			time.Sleep(time.Minute)
		}
		if got := Describe(nil, rpc.Request{Operation: "new"}); got != `"new"` {
			t.Errorf("an unknown operation is logged as %s", got)
		}
	})
}

func TestFIPS(t *testing.T) { platformtest.InFIPSMode(t, "TestAPI_Keys") }
