package invitation

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/quorumdisk/device"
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
	env.FS = host.NewFS(t.TempDir())
	env.Hostname = func() (string, error) { return name, nil }
	env.Getenv = func(key string) string { return map[string]string{localnode.EngineVariable: engine}[key] }
	return env
}

// inviter is node n1 with a Server.
type inviter struct {
	t       *testing.T
	env     platform.Env
	address *net.TCPAddr
	// token is that of n2. ended is closed when the Server has ended.
	token truststore.Token
	ended chan struct{}
	// control is the listener's connection to the Server. n2 is the machine for the token.
	control *net.UnixConn
	n2      platform.Env
}

func newInviter(t *testing.T) *inviter {
	n := &inviter{t: t, env: machine(t, "n1"), n2: machine(t, "n2"), ended: make(chan struct{})}
	files := setup.Files{Conf: []byte(testConf), Key: []byte("key"),
		Secrets:      secrets.All{"fence": {Value: "hush", Time: 1}},
		Certificates: map[string][]byte{config.FenceCAFile: []byte("certificate")}}
	if err := files.Write(n.env); err != nil {
		t.Fatal(err)
	}
	n.token = n.invite("n2", "")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n.address = l.Addr().(*net.TCPAddr)
	ctx, cancel := context.WithCancel(t.Context())
	control, theirs, err := socketPair()
	if err == nil {
		n.control, err = connOf(theirs)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Env: n.env, Cluster: operate.Local{Node: &rollout.Node{Env: n.env}}, Log: func(string) {}}
	served := make(chan error, 1)
	go func() { served <- s.serve(ctx, control) }()
	go func() {
		defer close(n.ended)
		err := errors.Join((&listener{clock: n.env.Clock, control: n.control}).serve(ctx, l), <-served)
		if err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { cancel(); <-n.ended })
	return n
}

// invite returns a secret token, which also works where the test cannot have a privileged port.
func (n *inviter) invite(node, from string) truststore.Token {
	return n.inviteWith(Terms{Node: node, From: from, Secret: true})
}

func (n *inviter) inviteWith(terms Terms) truststore.Token {
	n.t.Helper()
	ticket, err := Invite(n.t.Context(), n.env, terms)
	if err != nil {
		n.t.Fatal(err)
	}
	i, err := truststore.ParseToken(ticket.Token)
	if err != nil {
		n.t.Fatal(err)
	}
	return i
}

func (n *inviter) joiner(env platform.Env, i truststore.Token) Joiner {
	return Joiner{Machine: setup.Machine{Node: &rollout.Node{Env: env}, Progress: func(string) {}},
		Options: setup.Options{NoStart: true}, Host: "127.0.0.1", Port: n.address.Port, Invitation: i}
}

// offers fails unless n2 gets an offer, without the key.
func (n *inviter) offers() {
	w, offer, err := n.joiner(n.n2, n.token).greet(n.t.Context(), request{})
	if err != nil {
		n.t.Fatal(err)
	}
	w.Close()
	if offer.Files.Key != nil {
		n.t.Error("the offer has the key")
	}
}

// TestJoin: the invited machine gets the files of a node, once. No other gets any. The port closes at the end.
func TestJoin(t *testing.T) {
	t.Parallel()
	n := newInviter(t)
	elsewhere, foreign := n.invite("n3", ""), truststore.NewToken([]byte("another host"), n.token.Secret)
	mistyped := n.token
	mistyped.Secret += "X"
	join := func(what, name, conf string, i truststore.Token, want string) platform.Env {
		t.Helper()
		env := machine(t, name)
		_ = env.FS.MkdirAll("/var/lib/haobox", 0o755)
		_ = env.FS.WriteFile(claimFile, []byte("the same machine each time"), 0o600)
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
	join("a mistyped token", "n2", "", mistyped, "the token was used, or")
	join("the token of another host", "n2", "", foreign, "not the host that gave this token")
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
	join("a token that was used", "n2", "", n.token, "the token was used, or")
	if err := truststore.EndInvitation(n.env.FS, elsewhere.Secret); err != nil {
		t.Fatal(err)
	}
	<-n.ended
}

// arrive speaks to the Server as its listener does.
func (n *inviter) arrive(v truststore.Visitor) (w wire, a answer) {
	n.t.Helper()
	conn, err := handOver(n.control)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	w = newWire(conn, maxAnswer)
	if err := errors.Join(w.send(arrival{Visitor: v}, talkLimit), w.receive(&a, talkLimit)); err != nil {
		n.t.Fatal(err)
	}
	return w, a
}

// TestToken_IsWorthNothingToOthers: a user of the new machine has seen the command line.
func TestToken_IsWorthNothingToOthers(t *testing.T) {
	t.Parallel()
	n := newInviter(t)
	token := n.inviteWith(Terms{Node: "n2", From: "any"}).Secret
	for _, step := range []struct{ what, from, claim, want string }{
		{"the user, before root", "192.0.2.2:1024", "user", "only from a privileged port"},
		{"root without a claim", "192.0.2.2:1023", "", "only from a privileged port"},
		{"root", "192.0.2.2:1023", "root", ""},
		{"the user, if all ports are open to users", "192.0.2.2:700", "user", "belongs to another machine"},
		{"the user, as root of another machine", "192.0.2.66:700", "user", "belongs to another machine, at 192.0.2.2"},
		{"root again", "192.0.2.2:700", "root", ""},
	} {
		_, a := n.arrive(truststore.Visitor{Token: token, Claim: step.claim, From: netip.MustParseAddrPort(step.from)})
		if !strings.Contains(a.Error, step.want) || (a.Files != nil) != (step.want == "") {
			t.Errorf("%s: got %+v, want %q", step.what, a, step.want)
		}
	}
}

// TestClaim: a machine that has claimed a token keeps it, although its join has not begun.
func TestClaim(t *testing.T) {
	t.Parallel()
	n := newInviter(t)
	Joiner{Host: "127.0.0.1", Port: n.address.Port, Invitation: n.token}.Claim(t.Context(), n.n2)
	_, err := n.joiner(machine(t, "n2"), n.token).Join(t.Context())
	if err == nil || !strings.Contains(err.Error(), "belongs to another machine") {
		t.Errorf("another machine gets %v", err)
	}
	n.offers()
}

// TestToken_NoFilesOfAMember: neither a token for a member, nor one for anybody, yields that member's files.
func TestToken_NoFilesOfAMember(t *testing.T) {
	t.Parallel()
	n := newInviter(t)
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
	from := netip.MustParseAddrPort("127.0.0.1:700")
	if _, a := n.arrive(truststore.Visitor{Token: n.token.Secret, From: from}); a.Files != nil ||
		!strings.Contains(a.Error, "n2 is a member already") {
		t.Errorf("the token of n2 gets %+v", a)
	}
	anybody, err := truststore.Invite(n.env, conf, truststore.Guest{New: true, Secret: true}, Lifetime)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{{"n1", "a member already"}, {"n2", "a member already"}, {"n3", ""}} {
		w, _ := n.arrive(truststore.Visitor{Token: anybody.Secret, From: from})
		a, _ := n.joiner(n.n2, anybody).ask(w,
			request{Entry: &setup.Entry{Name: step[0]}, Known: true, NoStart: step[1] != ""})
		if !strings.Contains(a.Error, step[1]) || (a.Files != nil) != (step[1] == "") {
			t.Errorf("as %s: got %+v", step[0], a)
		}
	}
	if _, a := n.arrive(truststore.Visitor{Token: anybody.Secret, From: from}); a.Node != "n3" {
		t.Errorf("after n3 has got its files, the token is for %q", a.Node)
	}
}

// TestWork_OnlyItsOwner: other users cannot tell the Server where they come from.
func TestWork_OnlyItsOwner(t *testing.T) {
	t.Parallel()
	env := machine(t, "n1")
	env.FS = host.NewFS(platformtest.ShortDir(t))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- (&Server{Env: env}).Work(ctx) }()
	defer func() { cancel(); <-ended }()
	for len(ended) == 0 {
		if info, err := os.Stat(env.FS.Path(workerSocket)); err == nil && info.Mode().Perm() == 0o600 {
			return
		}
		time.Sleep(time.Millisecond)
	}
	t.Error("there was no socket with the mode 0600")
}

// FuzzInvitationWorker lets a listener that was broken into send anything.
func FuzzInvitationWorker(f *testing.F) {
	f.Add([]byte(`{"token":"X","claim":"X","from":"127.0.0.1:1"}` + "\n" + `{"entry":{"name":"n2"}}` + "\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		n := newInviter(t)
		conn, err := handOver(n.control)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = n.control.Write([]byte("no descriptor"))
		if got := platformtest.Feed(t, conn, data); strings.Contains(string(got), `"files"`) {
			t.Errorf("it got %s", got)
		}
		n.offers()
	})
}

func TestInvitationPort_Strangers(t *testing.T) {
	t.Parallel()
	n := newInviter(t)
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	dial := func() (net.Conn, error) { return d.Dial("tcp", n.address.String()) }
	platformtest.Strangers(t, dial, []string{"", "\x16\x03\x01"}, n.offers)
}

// FuzzInvitationPort lets a stranger send anything, inside TLS and instead of it.
func FuzzInvitationPort(f *testing.F) {
	f.Add([]byte(`{"secret":"X"}`+"\n"+`{"entry":{"name":"n2"},"known":true,"no_start":true}`+"\n"), true)
	f.Add([]byte("\x16\x03\x01\x00\x04\x01\xff\xff\xff"), false)
	f.Fuzz(func(t *testing.T, data []byte, inside bool) {
		n := newInviter(t)
		conn := platformtest.Dial(t, "tcp", n.address.String())
		if inside {
			conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		}
		if got := platformtest.Feed(t, conn, data); strings.Contains(string(got), `"files"`) {
			t.Errorf("a stranger got %s", got)
		}
		n.offers()
	})
}

// TestJoin_NoQuorumDisk: a machine that cannot see the quorum disk is refused before anything changes.
func TestJoin_NoQuorumDisk(t *testing.T) {
	t.Parallel()
	env := machine(t, "n2")
	j := Joiner{Machine: setup.Machine{Node: &rollout.Node{Env: env, QuorumDisk: device.Checker{FS: env.FS}}}}
	conf := strings.Replace(testConf, "<fencedevices>", `<quorumd label="q"/><fencedevices>`, 1)
	_, err := j.check(t.Context(), wire{}, answer{Inviter: "n1", Files: &setup.Files{Conf: []byte(conf)}}, nil)
	if err == nil || !strings.Contains(err.Error(), "no disk has the label q: attach the disk") {
		t.Errorf("got %v", err)
	}
}
