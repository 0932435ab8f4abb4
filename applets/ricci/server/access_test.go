package server

import (
	"context"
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
	"io"
	"io/fs"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// The expectations in this file come from ricci(8) and docs/design.md.

const (
	rightPassword = "secret-7F"
	clusterKey    = "the key of the cluster"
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

// The node trusts luci and what ourCA has signed. It has trusted formerLuci.
var (
	nodeCert   = issue("n1", nil, nil)
	luci       = issue("luci", nil, nil)
	formerLuci = issue("former luci", nil, nil)
	stranger   = issue("stranger", nil, nil)
	ourCA      = issue("CA", nil, authority)
)

// trustLevel is what a certificate alone is worth.
type trustLevel int

const (
	sentAway trustLevel = iota // The client gets no greeting.
	unknown                    // The client has to give the password.
	pinned                     // The client is trusted until it is revoked.
	signed                     // The client is trusted because of its authority.
)

var certificates = []struct {
	name string
	cert tls.Certificate
	is   trustLevel
}{
	{"none", tls.Certificate{}, sentAway},
	{"trusted, without its key", tls.Certificate{Certificate: luci.Certificate, PrivateKey: stranger.PrivateKey},
		sentAway},
	{"trusted", luci, pinned},
	{"revoked", formerLuci, unknown},
	{"the node's own", nodeCert, unknown},
	{"a second one with the trusted name", issue("luci", nil, nil), unknown},
	{"a second one with the trusted key", issue("luci", nil, func(_ *x509.Certificate, key *crypto.Signer) {
		*key = luci.PrivateKey.(crypto.Signer)
	}), unknown},
	{"signed by the trusted one", issue("luci", &luci, nil), unknown},
	{"our CA", issue("ccs", &ourCA, nil), signed},
	{"our CA, by an intermediate", issue("ccs", new(issue("branch", &ourCA, authority)), nil), signed},
	{"our CA, by a client", issue("ccs", new(issue("client", &ourCA, nil)), nil), unknown},
	{"our CA, expired", issue("ccs", &ourCA, func(c *x509.Certificate, _ *crypto.Signer) {
		c.NotAfter = c.NotBefore.Add(time.Hour)
	}), unknown},
	{"our CA, for servers", issue("ccs", &ourCA, func(c *x509.Certificate, _ *crypto.Signer) {
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}), unknown},
	{"a foreign CA with the name of ours", issue("ccs", new(issue("CA", nil, authority)), nil), unknown},
}

// secret is a password. A nil text is not sent at all.
type secret struct {
	name string
	text func(*door) string
	good bool
}

func just(text string) func(*door) string { return func(*door) string { return text } }

var passwords = []secret{
	{"none", nil, false},
	{"right", just(rightPassword), true},
	{"wrong", just("secret-7G"), false},
	{"empty", just(""), false},
	{"an invitation", (*door).invite, false},
}

func changeTo(version string) *ricci.Request {
	return ricci.Run("cluster", "set_cluster.conf",
		ricci.XML("cluster.conf", emptyCluster(version)))
}

func message(attrs ...string) *xmldoc.Element { return xmldoc.NewElement("ricci", attrs...) }

// requests has the answer for a trusted client, a text in it, and the answer for the others.
var requests = []struct {
	name    string
	message *xmldoc.Element
	trusted ricci.Code
	tells   string
	others  ricci.Code
}{
	{"list", (&ricci.Request{Function: ricci.ListModules}).Element(), ricci.OK, `"reboot"`,
		ricci.AuthenticationRequired},
	{"read", ricci.Run("cluster", "get_cluster.conf").Element(), ricci.OK, `config_version="1"`,
		ricci.AuthenticationRequired},
	{"change", changeTo("2").Element(), ricci.OK, `status="0"`, ricci.AuthenticationRequired},
	{"change later", (&ricci.Request{Function: ricci.ProcessBatch, Async: true, Batch: changeTo("3").Batch}).Element(),
		ricci.OK, "batch_id", ricci.AuthenticationRequired},
	{"report", (&ricci.Request{Function: ricci.BatchReport, BatchID: 7}).Element(),
		ricci.BatchUnknown, "", ricci.AuthenticationRequired},
	{"no batch", message("version", "1.0", "function", "process_batch"), ricci.BatchMissing, "",
		ricci.AuthenticationRequired},
	{"force_reboot", message("version", "1.0", "function", "force_reboot"), ricci.FunctionUnknown, "",
		ricci.AuthenticationRequired},
	{"no function", message("version", "1.0"), ricci.FunctionMissing, "", ricci.FunctionMissing},
	{"the password in another version",
		message("version", "2.0", "function", "authenticate", "password", rightPassword),
		ricci.VersionMissing, "", ricci.VersionMissing},
	{"a claim to be trusted",
		message("version", "1.0", "function", "list_modules", "authenticated", "true", "password", rightPassword),
		ricci.OK, `"reboot"`, ricci.AuthenticationRequired},
}

// door is both halves of ricci, with TLS, in a bubble of synctest.
type door struct {
	*Listener
	t      *testing.T
	env    *platformtest.Env
	worker *Worker
	log    lines
	served sync.WaitGroup
}

// lines keeps what the listener logs.
type lines struct{ platformtest.Buffer }

func (l *lines) Infof(format string, args ...any) { fmt.Fprintf(l, format+"\n", args...) }
func (l *lines) Warnf(format string, args ...any) { l.Infof(format, args...) }

// unsynced does not wait for the disk.
type unsynced struct{ platform.FS }

func (u unsynced) WriteFile(name string, data []byte, perm fs.FileMode) error {
	return os.WriteFile(u.Path(name), data, perm)
}

func newDoor(t *testing.T) *door {
	d := &door{t: t, env: platformtest.NewEnv(t)}
	env := &d.env.Env
	env.Clock, env.FS = platform.SystemClock{}, unsynced{env.FS}
	// Like the real one, this unix_chkpwd reads up to the first zero byte.
	d.env.Runner.Programs = map[string]platformtest.Program{"unix_chkpwd": {
		Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
			if cmd.Args[2] == "nonull" &&
				!strings.HasPrefix(string(must(io.ReadAll(cmd.Stdin))), rightPassword+"\x00") {
				return platform.Result{ExitCode: 7}, nil
			}
			return platform.Result{}, nil
		}}}
	for name, text := range map[string][]byte{
		truststore.CertDir + "/cacert.pem": asPEM(nodeCert), truststore.CertDir + "/auth_CAs.pem": asPEM(ourCA),
		config.Path: []byte(confWith(1, "n2")), corosyncconf.KeyPath: []byte(clusterKey),
	} {
		check(t, errors.Join(env.FS.MkdirAll(path.Dir(name), 0o700), env.FS.WriteFile(name, text, 0o600)))
	}
	d.worker = newWorker(t, d.env)
	check(t, d.worker.Load(t.Context()))
	d.Listener = &Listener{Clock: env.Clock, Log: &d.log, Clients: &truststore.Clients{FS: env.FS},
		TLS: &tls.Config{Certificates: []tls.Certificate{nodeCert}, ClientAuth: tls.RequestClientCert},
		Worker: func(context.Context) (net.Conn, error) {
			ours, theirs := net.Pipe()
			d.served.Go(func() { _ = d.worker.Serve(t.Context(), theirs) })
			return ours, nil
		}}
	check(t,
		errors.Join(d.Clients.Add(luci.Leaf.Raw, desk, time.Now()),
			d.Clients.Add(formerLuci.Leaf.Raw, desk, time.Now()),
			d.Clients.Remove(formerLuci.Leaf.Raw)))
	t.Cleanup(d.served.Wait)
	return d
}

func (d *door) invite() string { return must(inviteN2(d.env.Env)).Secret }

// greet connects, and returns the greeting or nil.
func (d *door) greet(cert tls.Certificate) (*ricci.Conn, *ricci.Answer) {
	return d.greetFrom("192.0.2.1", cert)
}

func (d *door) greetFrom(address string, cert tls.Certificate) (*ricci.Conn, *ricci.Answer) {
	c := ricci.NewConn(tls.Client(d.dial(address), as(cert)))
	a, _ := c.Hello()
	return c, a
}

func (d *door) dial(from string) net.Conn {
	ours, theirs := platformtest.Pipe()
	d.served.Go(func() { d.Serve(d.t.Context(), addressed{theirs, from}) })
	return ours
}

// as returns the TLS of a client that shows cert, whatever the server asks for. P-256 is written in assembly,
// which the race detector does not slow down.
func as(cert tls.Certificate) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.CurveP256},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }}
}

// state is all files of the node, and the programs that it has run.
func (d *door) state() map[string]string {
	synctest.Wait()
	all := map[string]string{"programs": fmt.Sprint(d.env.Runner.Started())}
	root := os.DirFS(d.env.Root)
	check(d.t, fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			all[name] = string(must(fs.ReadFile(root, name)))
		}
		return err
	}))
	return all
}

// ask sends a request, and checks the code and what the client is told about the node.
func (d *door) ask(c *ricci.Conn, what string, e *xmldoc.Element, want ricci.Code, trusted bool) *ricci.Answer {
	d.t.Helper()
	check(d.t, c.Send(e))
	a, err := c.Hello()
	check(d.t, err)
	if a.Code != want || a.Authenticated != trusted || (a.Hostname != "") != trusted {
		d.t.Errorf("%s: got %+v, want code %d and trusted=%t", what, a, want, trusted)
	}
	if want != ricci.OK && (a.Batch != nil || a.Modules != nil) {
		d.t.Errorf("%s: the refusal has content: %s", what, render(a))
	}
	return a
}

func render(a *ricci.Answer) string { return string(xmldoc.New("", a.Element()).Bytes()) }

func (s secret) send(d *door, c *ricci.Conn, text string, trusted bool) {
	d.t.Helper()
	want := ricci.AuthenticationFailed
	if s.good {
		want = ricci.OK
	}
	d.ask(c, ricci.Authenticate, (&ricci.Request{Function: ricci.Authenticate, Password: text}).Element(), want,
		trusted)
}

// TestAccess tries each certificate with each password and kind of request.
func TestAccess(t *testing.T) {
	t.Parallel()
	for _, client := range certificates {
		for _, password := range passwords {
			if client.is == sentAway && password.text != nil {
				continue // The client cannot send it.
			}
			t.Run(client.name+"/password "+password.name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { newDoor(t).visit(client.cert, client.is, password) })
			})
		}
	}
}

func (d *door) visit(cert tls.Certificate, is trustLevel, password secret) {
	t := d.t
	trusted := is == pinned || is == signed
	c, hello := d.greet(cert)
	if is == sentAway {
		if a, _ := c.Do(&ricci.Request{Function: ricci.Authenticate, Password: rightPassword}); hello != nil ||
			a != nil {
			t.Errorf("the client got the greeting %+v and the answer %+v", hello, a)
		}
		return
	}
	if hello == nil || hello.Authenticated != trusted || (hello.Hostname != "") != trusted {
		t.Fatalf("the greeting is %+v, want trusted=%t", hello, trusted)
	}

	// A wrong password is refused even from a trusted client, who stays trusted.
	trusted = trusted || password.good
	if password.text != nil {
		password.send(d, c, password.text(d), trusted)
	}

	before := d.state()
	for _, r := range requests {
		if !trusted {
			d.ask(c, r.name, r.message, r.others, false)
		} else if got := render(d.ask(c, r.name, r.message, r.trusted, true)); !strings.Contains(got, r.tells) {
			t.Errorf("%s: want %s in %s", r.name, r.tells, got)
		}
	}
	if after := d.state(); trusted && !strings.Contains(after[config.Path[1:]], `config_version="3"`) {
		t.Errorf("the changes were not made: %s", after[config.Path[1:]])
	} else if diff := cmp.Diff(before, after); !trusted && diff != "" {
		t.Errorf("refused requests had an effect (-before +after):\n%s", diff)
	}

	// The trust belongs to this certificate alone, and lasts until the client gives it up.
	greets := func(who string, cert tls.Certificate, want bool) {
		if _, a := d.greet(cert); a.Authenticated != want {
			t.Errorf("%s: trusted=%t, want %t", who, a.Authenticated, want)
		}
	}
	greets("the next connection", cert, trusted)
	greets("another client from the same address", stranger, false)
	d.ask(c, "unauthenticate", (&ricci.Request{Function: ricci.Unauthenticate}).Element(), ricci.OK, false)
	d.ask(c, "after unauthenticate", requests[0].message, ricci.AuthenticationRequired, false)
	greets("the connection after unauthenticate", cert, is == signed)
	if is != pinned && !d.Clients.Known([]*x509.Certificate{luci.Leaf}, time.Now()) {
		t.Error("luci has lost its trust")
	}
}

// TestAccess_EachFunction asks for each function of ricci(8) without being trusted.
func TestAccess_EachFunction(t *testing.T) {
	t.Parallel()
	documented := map[string]string{
		"cluster": "get_cluster.conf set_cluster.conf set_cluster_version status start_node stop_node fence_node " +
			"start_service stop_service restart_service migrate_service",
		"rpm":     "list query install repository_configured",
		"service": "list query enable disable start stop restart",
		"log":     "get",
		"storage": "enable_clustered_lvm disable_clustered_lvm",
		"reboot":  "reboot_now",
	}
	for _, f := range functions() {
		if !slices.Contains(strings.Fields(documented[f.module]), f.name) {
			t.Errorf("%s/%s has no row in this test", f.module, f.name)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		d := newDoor(t)
		d.Worker = func(context.Context) (net.Conn, error) {
			t.Error("a stranger has reached the part of ricci that runs as root")
			return nil, net.ErrClosed
		}
		c, _ := d.greet(stranger)
		for module, names := range documented {
			for name := range strings.FieldsSeq(names + " APIs") {
				if find(module, name) == nil {
					t.Errorf("there is no function %s/%s", module, name)
				}
				d.ask(c, module+"/"+name, ricci.Run(module, name).Element(), ricci.AuthenticationRequired, false)
			}
		}
	})
}
