package invitation

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/quorumdisk/device"
	"github.com/haobox/haobox/platform"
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
	token ricci.Invitation
	ended chan struct{}
}

func newInviter(t *testing.T) *inviter {
	n := &inviter{t: t, env: machine(t, "n1"), ended: make(chan struct{})}
	files := setup.Files{Conf: []byte(testConf), Key: []byte("key"),
		Secrets:      secrets.All{"fence": {Value: "hush", Time: 1}},
		Certificates: map[string][]byte{setup.CAFile: []byte("certificate")}}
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
	go func() {
		defer close(n.ended)
		if err := (&Server{Env: n.env, Log: func(string) {}}).serve(ctx, l); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { cancel(); <-n.ended })
	return n
}

func (n *inviter) invite(node, from string) ricci.Invitation {
	n.t.Helper()
	ticket, err := Invite(n.t.Context(), n.env, node, from, Lifetime)
	if err != nil {
		n.t.Fatal(err)
	}
	i, err := ricci.ParseInvitation(ticket.Token)
	if err != nil {
		n.t.Fatal(err)
	}
	return i
}

func (n *inviter) joiner(env platform.Env, i ricci.Invitation) Joiner {
	return Joiner{Machine: setup.Machine{Node: &rollout.Node{Env: env}, Progress: func(string) {}},
		Options: setup.Options{NoStart: true}, Host: "127.0.0.1", Port: n.address.Port, Invitation: i}
}

// offers fails unless n2 gets an offer, without the key.
func (n *inviter) offers() {
	w, offer, err := n.joiner(n.env, n.token).greet(n.t.Context())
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
	elsewhere, foreign := n.invite("n3", ""), ricci.NewInvitation([]byte("another host"), n.token.Secret)
	mistyped := n.token
	mistyped.Secret += "X"
	join := func(what, name, conf string, i ricci.Invitation, want string) platform.Env {
		t.Helper()
		env := machine(t, name)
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
		setup.CAFile: "certificate",
	} {
		if got, err := env.FS.ReadFile(name); string(got) != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}
	if info, err := env.FS.Stat(corosyncconf.KeyPath); err != nil || info.Mode().Perm() != 0o400 {
		t.Errorf("the key is %v, %v", info, err)
	}
	join("a token that was used", "n2", "", n.token, "the token was used, or")
	if err := server.EndInvitation(n.env.FS, elsewhere.Secret); err != nil {
		t.Fatal(err)
	}
	<-n.ended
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
