//go:build linux && (integration || system)

package client

import (
	"errors"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/rpc"
)

func confOf(name, version string, nodes ...string) string {
	text := `<cluster name="` + name + `" config_version="` + version + `"><clusternodes>`
	for i, n := range nodes {
		text += `<clusternode name="` + n + `" nodeid="` + string(rune('1'+i)) + `"/>`
	}
	return text +
		`</clusternodes><fencedevices>
<fencedevice name="d" agent="fence_zvmip" ipaddr="127.0.0.1" login="u" passwd="hush"/>
</fencedevices></cluster>`
}

// TestKey: the cluster's key takes the place of question and password, for one connection and until it changes.
func TestKey(t *testing.T) {
	t.Parallel()
	name := nodetest.Address()
	node, env := nodetest.New(t).Add(name, confOf("c", "1", name)), desk(t, corosyncconf.KeyPath, testKey)
	node.Write(corosyncconf.KeyPath, testKey)
	s, err := (&Dialer{Env: env.Env}).Open(t.Context(), name)
	check(t, err)
	defer s.Close()
	_, err = s.Config()
	check(t, err)
	if list := node.Run("ricci", "--list-clients"); strings.Contains(list, trust.ID(s.certificate.Certificate[0])) {
		t.Errorf("the node trusts the certificate now: %s", list)
	}

	own, err := peer.GetCredentials.Call(t.Context(), s.API(), rpc.None{})
	if err != nil || own.Node != name {
		t.Errorf("the API of the session says %q, %v", own.Node, err)
	}
	// Who only forwards bytes cannot pass this node off as another.
	_, err = (&Dialer{Env: env.Env}).open(t.Context(), "n2", name)
	wantError(t, err, "was not accepted")

	node.Write(config.Path, confOf("c", "2", "another-name"))
	_, err = (&Dialer{Env: env.Env}).open(t.Context(), "n2", name)
	wantError(t, err, "was not accepted")

	node.Write(corosyncconf.KeyPath, strings.Repeat("x", 256))
	if _, err := s.Config(); !errors.Is(err, ricci.AuthenticationRequired) {
		t.Errorf("after a change of the key: %v", err)
	}
	_, err = (&Dialer{Env: env.Env}).Open(t.Context(), name)
	wantError(t, err, "was not accepted")
}

// TestOtherCluster: a node that trusts the client still refuses what is meant for another cluster, or follows its
// file.
func TestOtherCluster(t *testing.T) {
	t.Parallel()
	network, t1, p1 := nodetest.New(t), nodetest.Address(), nodetest.Address()
	before := confOf("prod", "40", p1)
	test, prod := network.Add(t1, confOf("test", "1", t1, p1)), network.Add(p1, before)
	c := &Dialer{Env: desk(t).WithStdin("yes\nyes\n"), Password: nodetest.Password}
	s, err := c.Open(t.Context(), p1)
	check(t, err)
	defer s.Close()
	doc, err := config.Parse("", []byte(confOf("test", "41", t1, p1)))
	check(t, err)
	s.cluster = "test" // a client that does not look at the greeting
	for _, function := range []string{"get_cluster.conf", "stop_node", "start_node", "set_cluster_version"} {
		if _, err := s.Call(function); !errors.Is(err, ricci.OtherCluster) {
			t.Errorf("%s for another cluster: %v", function, err)
		}
	}
	s.cluster = "" // one of the original
	wantError(t, s.SetConfig(doc), `this node belongs to cluster "prod"`)

	ccs := func(want string, args ...string) {
		t.Helper()
		cmd := prod.Command(t.Context(), append([]string{"ccs", "-p", nodetest.Password}, args...)...)
		cmd.Stdin = strings.NewReader("yes\n")
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("ccs %q: %v, want %q\n%s", args, err, want, out)
		}
	}
	for _, args := range [][]string{{"--sync", "-i"}, {"--checkconf"}, {"--stopall"}} {
		ccs(`belongs to cluster "prod", not to "test"`, append(args, "-h", t1)...)
	}
	test.Write(config.Path, confOf("prod", "41", p1))
	for _, command := range []string{"--sync", "--stopall"} {
		ccs(ricci.OtherOrigin.Error(), "-h", t1, command)
	}
	if now := prod.Read(config.Path); now != before {
		t.Errorf("prod has\n%s", now)
	}
	check(t, s.SetConfig(doc, ricci.Bool(ricci.ChangeCluster, true)))
}

// TestMembers: running members need no ricci for a file, and say which certificate is theirs.
func TestMembers(t *testing.T) {
	t.Parallel()
	network, a, b := nodetest.New(t), nodetest.Address(), nodetest.Address()
	first, second := network.Add(a, confOf("c", "1", a, b)), network.Add(b, confOf("c", "1", a, b))
	first.Join()
	second.Join()
	second.StopListener()
	run := func(args ...string) (string, error) {
		out, err := first.Command(t.Context(), args...).CombinedOutput()
		return string(out), err
	}
	first.Write(config.Path, confOf("c", "2", a, b))
	var said string
	nodetest.Eventually(t, func() string { return "fenced of both nodes: " + said }, func() bool {
		var err error
		said, err = run("ccs_sync")
		return err == nil
	})
	if got := second.Read(config.Path); !strings.Contains(got, `config_version="2"`) || said != "" {
		t.Errorf("ccs_sync says %q, and the other node has\n%s", said, got)
	}
	second.Write(config.Path, confOf("c", "3", a, b))
	if out, err := run("ccs_sync"); err == nil || !strings.Contains(out, "has a newer cluster.conf") {
		t.Errorf("an older file: %v, %s", err, out)
	}

	stranger := network.Add(b, "")
	if out, _ := run("ccs", "-h", b, "-p", nodetest.Password,
		"--getversion"); !strings.Contains(out, "is not its ricci") {
		t.Errorf("a stranger at the port of a member: %s", out)
	}
	stranger.StopListener()
	second.StartListener()
	if out, err := run("ccs", "-h", b, "-p", nodetest.Password, "--getversion"); out != "3\n" {
		t.Errorf("the first contact with a member: %v, %s", err, out)
	}
}
