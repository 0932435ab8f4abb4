package truststore

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must is for what fails only if the test is wrong.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// issue makes a certificate that parent signs, or with nil one that signs itself. It is
// valid from 1990, because the clock of synctest starts in 2000.
func issue(name string, parent *tls.Certificate, change func(*x509.Certificate, *crypto.Signer)) tls.Certificate {
	var key crypto.Signer = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name},
		NotBefore: time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2990, 1, 1, 0, 0, 0, 0, time.UTC)}
	if change != nil {
		change(c, &key)
	}
	if parent == nil {
		parent = &tls.Certificate{Leaf: c, PrivateKey: key}
	}
	der := must(x509.CreateCertificate(rand.Reader, c, parent.Leaf, key.Public(), parent.PrivateKey))
	return tls.Certificate{Certificate: append([][]byte{der}, parent.Certificate...), PrivateKey: key,
		Leaf: must(x509.ParseCertificate(der))}
}

func authority(c *x509.Certificate, _ *crypto.Signer) { c.IsCA, c.BasicConstraintsValid = true, true }

func asPEM(c tls.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})
}

// faulty is a disk on which one kind of call fails.
type faulty struct {
	platform.FS
	call, name string
}

func (f faulty) fails(call, name string) error {
	if call == f.call && strings.Contains(name, f.name) {
		return fs.ErrPermission
	}
	return nil
}

func (f faulty) ReadFile(name string) ([]byte, error) {
	if err := f.fails("read", name); err != nil {
		return nil, err
	}
	return f.FS.ReadFile(name)
}

func (f faulty) WriteFile(name string, data []byte, perm fs.FileMode) error {
	if err := f.fails("write", name); err != nil {
		return err
	}
	return f.FS.WriteFile(name, data, perm)
}

func (f faulty) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := f.fails("list", name); err != nil {
		return nil, err
	}
	return f.FS.ReadDir(name)
}

func (f faulty) MkdirAll(name string, perm fs.FileMode) error {
	return errors.Join(f.fails("mkdir", name), f.FS.MkdirAll(name, perm))
}

func (f faulty) Remove(name string) error {
	if err := f.fails("remove", name); err != nil {
		return err
	}
	return f.FS.Remove(name)
}

var desk = netip.MustParseAddr("192.0.2.1")

// confWith returns a cluster.conf of the cluster c.
func confWith(version int, nodes ...string) string {
	text := fmt.Sprintf(`<cluster name="c" config_version="%d"><clusternodes>`, version)
	for i, n := range nodes {
		text += fmt.Sprintf(`<clusternode name=%q nodeid="%d"/>`, n, i+1)
	}
	return text + "</clusternodes></cluster>"
}

func inviteN2(env platform.Env, from ...string) (Token, error) {
	conf := config.Decode(must(config.Parse("", []byte(confWith(1, "n2")))))
	return Invite(env, conf, Guest{Node: "n2", By: "ann", From: from}, time.Hour)
}

// The node trusts luci and what ourCA has signed.
var (
	luci       = issue("luci", nil, nil)
	formerLuci = issue("former luci", nil, nil)
	stranger   = issue("stranger", nil, nil)
	ourCA      = issue("CA", nil, authority)
)

// node is a member of the cluster c.
type node struct {
	Clients *Clients
	t       *testing.T
	env     *platformtest.Env
}

// onNode runs a test in a bubble of synctest. All its times are those of the bubble's clock.
func onNode(t *testing.T, test func(*testing.T, *node)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &node{t: t, env: platformtest.NewEnv(t)}
		n.env.Env.Clock, n.Clients = platform.SystemClock{}, &Clients{FS: n.env.FS}
		n.write(CertDir+"/cacert.pem", string(asPEM(issue("n1", nil, nil))))
		n.write(authorityFile, string(asPEM(ourCA)))
		n.write(config.Path, confWith(1, "n2"))
		n.write(corosyncconf.KeyPath, "the key")
		check(t, n.Clients.Add(luci.Leaf.Raw, desk, time.Now()))
		test(t, n)
	})
}

func (n *node) conf() *config.Config { return must(config.Load(n.env.FS, config.Path)) }

// store replaces cluster.conf as a change of the configuration does.
func (n *node) store(text string) {
	before := confWritten(n.env.FS)
	n.write(config.Path, text)
	FollowInvitations(n.env.FS, n.conf(), before)
}

func (n *node) knows(what string, cert tls.Certificate, want bool) {
	n.t.Helper()
	chain := must(x509.ParseCertificates(slices.Concat(cert.Certificate...)))
	if got := n.Clients.Use(chain, desk, time.Now()); got != want {
		n.t.Errorf("%s: trusted=%t, want %t", what, got, want)
	}
}

// write gives each file a time of its own, which a fast disk does not.
func (n *node) write(name, text string) {
	time.Sleep(time.Second)
	check(n.t, errors.Join(n.env.FS.MkdirAll(path.Dir(name), 0o700), n.env.FS.WriteFile(name, []byte(text), 0o600),
		os.Chtimes(n.env.FS.Path(name), time.Now(), time.Now())))
}

func (n *node) trusts() []trust.Trust { return must(n.Clients.List(n.conf(), time.Now())) }

func (n *node) end(e trust.Revocation) {
	check(n.t, n.Clients.Revoke(n.conf(), time.Now(), e))
}

func (n *node) invite() string { return must(inviteN2(n.env.Env)).Secret }

// state is all files of the node, and the programs that it has run.
func (n *node) state() map[string]string {
	synctest.Wait()
	all := map[string]string{"programs": fmt.Sprint(n.env.Runner.Started())}
	root := os.DirFS(n.env.Root)
	check(n.t, fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			all[name] = string(must(fs.ReadFile(root, name)))
		}
		return err
	}))
	return all
}
