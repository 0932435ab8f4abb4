package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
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

func inviteN2(env platform.Env, from ...string) (truststore.Token, error) {
	conf := config.Decode(must(config.Parse("", []byte(confWith(1, "n2")))))
	return truststore.Invite(env, conf, truststore.Guest{Node: "n2", By: "ann", From: from}, time.Hour)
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
		d.write(truststore.CertDir+"/clients/client_cert_old", string(asPEM(issue("localhost", nil, nil))))
		type entry struct {
			Kind               trust.Kind
			Who, By            string
			From               []string
			HasSince, HasUntil bool
		}
		var got []entry
		for _, x := range d.trusts() {
			got = append(got, entry{
				Kind: x.Kind, Who: x.Who(), From: x.From, By: x.By,
				HasSince: !x.Since.IsZero(), HasUntil: !x.Until.IsZero(),
			})
		}
		inAnyOrder := cmpopts.SortSlices(func(a, b entry) bool { return a.Who < b.Who })
		if diff := cmp.Diff([]entry{
			{Kind: "authority", Who: "CA", By: "auth_CAs.pem", HasSince: true, HasUntil: true},
			{Kind: "client", Who: "localhost", By: "ricci's password", HasSince: true},
			{Kind: "client", Who: "luci", From: []string{"192.0.2.1"}, By: "ricci's password", HasSince: true,
				HasUntil: true},
			{Kind: "invitation", Who: "node n2", By: "invitation of ann", HasSince: true, HasUntil: true},
			{Kind: "key", Who: "the members", By: corosyncconf.KeyPath, HasSince: true},
			{Kind: "signed", Who: "bob", From: []string{"192.0.2.5"}, By: "authority CA", HasSince: true,
				HasUntil: true},
		}, got, inAnyOrder, cmpopts.EquateEmpty()); diff != "" {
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
		c, dial := d.greetWithKey(t), d.Worker
		read := ricci.Run("cluster", "get_cluster.conf").Element()
		d.ask(c, "with the same key", read, ricci.OK, true)
		d.Worker = func(ctx context.Context) (net.Conn, error) {
			d.setKey(t, "b")
			return dial(ctx)
		}
		d.ask(c, "while the key changes", read, ricci.AuthenticationRequired, false)
	})
}

// TestRevoke_ComesLate is a node that was down.
func TestRevoke_ComesLate(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		exchange := func(cluster string, e trust.Revocation) error {
			e.Cluster = cluster
			_, err := d.Clients.Exchange(must(d.worker.conf()), time.Now(), []trust.Revocation{e})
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
		d.write(truststore.CertDir+"/end_"+e.ID, "damaged")
		d.knows("an end that cannot be read", luci, false)
	})
}
