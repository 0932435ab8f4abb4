//go:build linux && (integration || system)

package invitation_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

const testConf = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1" address="127.0.0.1"/><clusternode name="n2" nodeid="2" address="127.0.0.1"/>
<clusternode name="n3" nodeid="3" address="192.0.2.3"/></clusternodes><fencedevices>
<fencedevice name="d" agent="fence_zvmip" passwd="secret:fence" ssl_ca="/etc/cluster/fence-ca.pem"/>
</fencedevices></cluster>`

// machine returns a machine of that name, on which no cluster runs.
func machine(t *testing.T, name string) platform.Env {
	env, engine := host.Env(), "local:"+platformtest.ShortDir(t)
	env.FS, env.Log = host.NewFS(t.TempDir()), slog.New(slog.DiscardHandler)
	env.Hostname = func() (string, error) { return name, nil }
	env.Getenv = func(key string) string { return map[string]string{localnode.EngineVariable: engine}[key] }
	return env
}

// inviter is node n1.
type inviter struct {
	t   *testing.T
	env platform.Env
	// table has its handlers in this process. host is the address of its ricci, if that is running.
	table rpc.Table
	host  string
	// token is that of the machine n2.
	token truststore.Token
	n2    platform.Env
}

func newInviter(t *testing.T, withRicci bool) *inviter {
	n := &inviter{t: t, env: machine(t, "n1"), n2: machine(t, "n2")}
	if withRicci {
		node := nodetest.New(t).Add("n1", "")
		n.env.FS, n.host = host.NewFS(node.Root), node.Host
	}
	files := setup.Files{Conf: []byte(testConf), Key: []byte("key"),
		Secrets:      map[string]string{"fence": "hush"},
		Certificates: map[string][]byte{config.FenceCAFile: []byte("certificate")}}
	if err := files.Write(t.Context(), n.env); err != nil {
		t.Fatal(err)
	}
	n.table = nodeapi.Table(clusterops.Local{Node: &configapply.Node{Env: n.env}})
	n.token = n.invite("n2", "")
	return n
}

// joins fails unless n2 gets its files.
func (n *inviter) joins() {
	if _, err := n.joiner(n.n2, n.token).Join(n.t.Context()); err != nil {
		n.t.Error(err)
	}
}

// invite returns a secret token, which also works where the test cannot have a privileged port.
func (n *inviter) invite(node, from string) truststore.Token {
	return n.inviteWith(invitation.Terms{Node: node, From: from, Secret: true})
}

func (n *inviter) inviteWith(terms invitation.Terms) truststore.Token {
	n.t.Helper()
	ticket, err := invitation.Invite.Call(n.t.Context(), n.table, terms)
	if err != nil {
		n.t.Fatal(err)
	}
	i, err := truststore.ParseToken(ticket.Token)
	if err != nil {
		n.t.Fatal(err)
	}
	return i
}

func (n *inviter) joiner(env platform.Env, i truststore.Token) invitation.Joiner {
	return invitation.Joiner{Machine: setup.Machine{Node: &configapply.Node{Env: env}, Progress: func(string) {}},
		Options: setup.Options{NoStart: true}, Host: n.host, Invitation: i}
}

// TestJoin: the invited machine gets the files of a node, once. No other gets any. Then guests get no handshake.
func TestJoin(t *testing.T) {
	t.Parallel()
	n := newInviter(t, true)
	elsewhere, foreign := n.invite("n3", ""), truststore.NewToken([]byte("another host"), n.token.Secret)
	mistyped := n.token
	mistyped.Secret += "X"
	join := func(what, name, conf string, i truststore.Token, want string) platform.Env {
		t.Helper()
		env := machine(t, name)
		_ = env.FS.MkdirAll("/var/lib/haobox", 0o755)
		_ = env.FS.WriteFile("/var/lib/haobox/join.key", []byte("the same machine each time"), 0o600)
		if conf != "" {
			_ = env.FS.MkdirAll("/etc/cluster", 0o755)
			_ = env.FS.WriteFile(config.Path, []byte(conf), 0o640)
		}
		_, err := n.joiner(env, i).Join(t.Context())
		_, noKey := env.FS.Stat(corosyncconf.KeyPath)
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || noKey == nil) {
			t.Errorf("%s: got %v and a key (%t), want %q", what, err, noKey == nil, want)
		}
		return env
	}
	join("a mistyped token", "n2", "", mistyped, "the token has been used")
	join("the token of another host", "n2", "", foreign, "not the host that issued this token")
	join("from another address", "n3", "", elsewhere, "the token is for another machine, not for 127.0.0.1")
	join("another machine", "n3", "", n.token, "node n2 was invited, and this machine, n3, is not that node")
	join("in another cluster", "n2", `<cluster name="b"/>`, n.token, "this machine belongs to cluster b")
	join("a broken cluster.conf", "n2", `<cluster`, n.token, "move it away")
	env := join("the invited machine", "n2.example.org", "", n.token, "")
	for name, want := range map[string]string{
		config.Path: testConf, corosyncconf.KeyPath: "key", secrets.Dir + "/fence": "hush",
		config.FenceCAFile: "certificate",
	} {
		if got, err := env.FS.ReadFile(name); string(got) != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}
	if info, err := env.FS.Stat(corosyncconf.KeyPath); err != nil || info.Mode().Perm() != 0o400 {
		t.Errorf("the key is %v, %v", info, err)
	}
	join("a token that was used", "n2", "", n.token, "the token has been used")
	if err := truststore.EndInvitation(n.env.FS, elsewhere.Secret); err != nil {
		t.Fatal(err)
	}
	join("without an invitation", "n2", "", n.token, "has no open invitation")
}

// from returns the endpoint of a guest at an address, behind the code of the listener but without TLS.
func (n *inviter) from(address string) rpc.Endpoint {
	at, _ := netip.ParseAddrPort(address)
	handler := invitation.NewGuests(n.table).Handler(at, func() {})
	return rpc.Dialer(func(context.Context) (net.Conn, error) {
		ours, theirs := platformtest.Pipe()
		go peer.Serve(n.t.Context(), theirs, handler)
		return ours, nil
	})
}

// says reports whether err has a text, or is nil for "".
func says(err error, want string) bool {
	return (err == nil) == (want == "") && strings.Contains(fmt.Sprint(err), want)
}

// TestToken_IsWorthNothingToOthers: a user of the new machine has seen the command line.
func TestToken_IsWorthNothingToOthers(t *testing.T) {
	t.Parallel()
	n := newInviter(t, false)
	token := n.inviteWith(invitation.Terms{Node: "n2", From: "any"}).Secret
	for _, step := range []struct{ what, from, claim, want string }{
		{"the user, before root", "192.0.2.2:1024", "user", "only from a privileged port"},
		{"root without a claim", "192.0.2.2:1023", "", "only from a privileged port"},
		{"root", "192.0.2.2:1023", "root", ""},
		{"the user, if all ports are open to users", "192.0.2.2:700", "user", "belongs to another machine"},
		{"the user, as root of another machine", "192.0.2.66:700", "user", "belongs to another machine, at 192.0.2.2"},
		{"root again", "192.0.2.2:700", "root", ""},
	} {
		offer, err := invitation.Offer.Call(t.Context(), n.from(step.from),
			invitation.Visit{Secret: token, Claim: step.claim})
		if !says(err, step.want) || (offer.Files.Conf != nil) != (step.want == "") || offer.Files.Key != nil {
			t.Errorf("%s: got %+v and %v, want %q, and never the key", step.what, offer, err, step.want)
		}
	}
}

// TestClaim: a machine that has claimed a token keeps it, although its join has not begun.
func TestClaim(t *testing.T) {
	t.Parallel()
	n := newInviter(t, true)
	invitation.Joiner{Host: n.host, Invitation: n.token}.Claim(t.Context(), n.n2)
	_, err := n.joiner(machine(t, "n2"), n.token).Join(t.Context())
	if err == nil || !strings.Contains(err.Error(), "belongs to another machine") {
		t.Errorf("another machine gets %v", err)
	}
	n.joins()
}

// TestToken_NoFilesOfAMember: neither a token for a member, nor one for anybody, yields that member's files.
func TestToken_NoFilesOfAMember(t *testing.T) {
	t.Parallel()
	n := newInviter(t, false)
	conf, _ := setup.OwnConfig(n.env)
	for _, name := range []string{"n1", "n2"} {
		env := n.env
		env.Hostname = func() (string, error) { return name, nil }
		e, err := localnode.OpenEngine(t.Context(), env, conf, corosync.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
	}
	guest := n.from("127.0.0.1:700")
	offer, err := invitation.Offer.Call(t.Context(), guest, invitation.Visit{Secret: n.token.Secret})
	if offer.Files.Conf != nil || !says(err, "n2 is already a member") {
		t.Errorf("the token of n2 gets %+v and %v", offer, err)
	}
	anybody, err := truststore.Invite(n.env, conf, truststore.Guest{New: true, Secret: true}, invitation.Lifetime)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"n1", "n2"} {
		f, err := invitation.Enter.Call(t.Context(), guest,
			invitation.Visit{Secret: anybody.Secret, Entry: setup.Entry{Name: name}, Known: true, NoStart: true})
		if !says(err, "already a member") || f.Key != nil {
			t.Errorf("as %s: got %+v and %v", name, f, err)
		}
	}
}

// TestEnter_BelongsToOneAttempt: nobody else fetches the files of a node that is entering. Its token stays valid after
// it has given up, but only for that node.
func TestEnter_BelongsToOneAttempt(t *testing.T) {
	t.Parallel()
	n := newInviter(t, false)
	conf, _ := setup.OwnConfig(n.env)
	anybody, err := truststore.Invite(n.env, conf, truststore.Guest{New: true, Secret: true}, invitation.Lifetime)
	if err != nil {
		t.Fatal(err)
	}
	guest, entered := n.from("127.0.0.1:700"), make(chan error, 1)
	v := invitation.Visit{Secret: anybody.Secret, Attempt: "1", Entry: setup.Entry{Name: "n3"}, Known: true}
	go func() { _, err := invitation.Enter.Call(t.Context(), guest, v); entered <- err }()
	if f, err := invitation.Fetch.Call(t.Context(), guest, v); string(f.Key) != "key" {
		t.Fatalf("n3 gets %+v and %v", f, err)
	}
	for what, other := range map[string]invitation.Visit{
		"another token": {Secret: n.token.Secret, Attempt: "1"}, "another attempt": {Secret: v.Secret, Attempt: "2"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // It waits for its own Enter.
		if f, _ := invitation.Fetch.Call(ctx, guest, other); f.Key != nil {
			t.Errorf("%s gets the files of n3", what)
		}
		cancel()
	}
	_, err = invitation.Report.Call(t.Context(), guest, invitation.Visit{Secret: v.Secret, Attempt: "1", GaveUp: true})
	if err := errors.Join(err, <-entered); err != nil {
		t.Error(err)
	}
	v.Entry.Name, v.NoStart = "n2", true
	if _, err := invitation.Enter.Call(t.Context(), guest, v); !says(err, "the token is for node n3") {
		t.Errorf("as another node: got %v", err)
	}
}

// TestGuests_ReachOnlyTheirOperations tries the whole table, with handlers that only note the call.
func TestGuests_ReachOnlyTheirOperations(t *testing.T) {
	t.Parallel()
	n := newInviter(t, false)
	for i, row := range n.table {
		if row.Name != invitation.Claim.Name {
			n.table[i] = rpc.Operation[invitation.Visit, bool](row.Spec).Handle(
				func(context.Context, invitation.Visit) (bool, error) { return true, nil })
		}
	}
	for _, c := range []struct {
		from, secret string
		want         []string
	}{
		{"127.0.0.1:700", "WRONG", nil},
		{"no address", n.token.Secret, nil},
		{"127.0.0.1:700", n.token.Secret, []string{"join.offer", "join.enter", "join.fetch", "join.report"}},
	} {
		var reached []string
		for _, row := range n.table {
			op := rpc.Operation[invitation.Visit, bool](row.Spec)
			if ran, _ := op.Call(t.Context(), n.from(c.from), invitation.Visit{Secret: c.secret}); ran {
				reached = append(reached, row.Name)
			}
		}
		if !slices.Equal(reached, c.want) {
			t.Errorf("%s from %s reaches %v, want %v", c.secret, c.from, reached, c.want)
		}
	}
}

func TestJoin_AmongStrangers(t *testing.T) {
	t.Parallel()
	n := newInviter(t, true)
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	dial := func() (net.Conn, error) { return d.Dial("tcp", net.JoinHostPort(n.host, strconv.Itoa(peer.Port))) }
	platformtest.Strangers(t, dial, []string{"", "\x16\x03\x01"}, func() {
		n.token = n.invite("n2", "")
		n.joins()
	})
}

// FuzzGuests lets a user who has seen a token send anything. TOKEN stands for that.
func FuzzGuests(f *testing.F) {
	f.Add(`{"operation":"join.offer","guest":"127.0.0.1:1","input":{"secret":"TOKEN","claim":"x"}}`)
	f.Add(`{"operation":"join.certificate","input":{}}`)
	f.Fuzz(func(t *testing.T, body string) {
		n := newInviter(t, false)
		body = strings.ReplaceAll(body, "TOKEN", n.inviteWith(invitation.Terms{Node: "n2"}).Secret)
		w := httptest.NewRecorder()
		invitation.NewGuests(n.table).
			Handler(netip.MustParseAddrPort("127.0.0.1:1024"), func() { t.Error("admitted") }).
			ServeHTTP(w, httptest.NewRequest(http.MethodPost, rpc.Path, strings.NewReader(body)))
		if got := w.Body.String(); !strings.Contains(got, `"error"`) || strings.Contains(got, "hush") {
			t.Errorf("a stranger got %s", got)
		}
	})
}
