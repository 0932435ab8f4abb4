package qnetd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// The lab case "qdevice" has the real corosync-qnetd, NSS and ssh.

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// sign returns a new CA, and its certificate for a request, in base64.
func sign(r *Request) (ca, cluster string) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	parent := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	text := func(template *x509.Certificate, public any) string {
		der := must(x509.CreateCertificate(rand.Reader, template, parent, public, key))
		return base64.StdEncoding.EncodeToString(der)
	}
	request := must(x509.ParseCertificateRequest(r.der))
	return text(parent, key.Public()), text(&x509.Certificate{Subject: request.Subject}, request.PublicKey)
}

func TestAccept(t *testing.T) {
	t.Parallel()
	r := must(NewRequest("web"))
	ca, cluster := sign(r)
	otherCA, otherCluster := sign(must(NewRequest("web")))
	for answer, want := range map[string]string{
		"Welcome!\n":                            "no line",
		"qnetd:" + ca + ":" + cluster[:40]:      "read the certificate",
		"qnetd:" + otherCA + ":" + otherCluster: "another key",
		"qnetd:" + otherCA + ":" + cluster:      "not signed by the CA",
	} {
		_, err := r.Accept(answer)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	c := must(r.Accept("Welcome!\nqnetd:" + ca + ":" + cluster + "\r\nBye\n"))
	files := host.NewFS(t.TempDir())
	for _, change := range must(c.Secrets()) {
		_, err := load(files, c.Name())
		if err == nil {
			t.Errorf("the certificate was loaded without %s", change.Name)
		}
		must(0, files.MkdirAll(secrets.Dir, 0o700))
		must(0, files.WriteFile(change.ID().Path(), []byte(change.Value), 0o600))
	}
	if again := must(load(files, c.Name())); again.Name() != c.Name() || !again.key.Equal(c.key) {
		t.Error("the secrets have another certificate")
	}
}

// TestInstall_KeepsWhatItCannotReplace: a database of the administrator outlives a failure, and comes back.
func TestInstall_KeepsWhatItCannotReplace(t *testing.T) {
	t.Parallel()
	env := platform.Env{FS: host.NewFS(t.TempDir())}
	write := func(dir, name, text string) {
		must(0, env.FS.MkdirAll(dir, 0o700))
		must(0, env.FS.WriteFile(dir+name, []byte(text), 0o600))
	}
	want := func(when, text string) {
		t.Helper()
		if got := string(must(env.FS.ReadFile(Database + "/key4.db"))); got != text {
			t.Errorf("%s: the database is %s", when, got)
		}
	}
	write(Database, "/key4.db", "theirs")
	must(0, Install(t.Context(), env, &config.Config{}))
	want("without a device", "theirs")
	err := Install(t.Context(), env, &config.Config{Qdevice: &config.Qdevice{Certificate: "missing"}})
	if err == nil {
		t.Error("a certificate was installed without its secrets")
	}
	want("after a failure", "theirs")

	must(0, env.FS.Rename(Database, backup))
	write(Database, "/key4.db", "ours")
	write(Database, marker, describe(env.FS, Database, "c"))
	for _, text := range []string{"ours", "", "ourz"} {
		write(Database, "/key4.db", text)
		got := Matches(env.FS, &config.Config{Qdevice: &config.Qdevice{Certificate: "c"}})
		if got != (text == "ours") {
			t.Errorf("a database with %q matches: %v", text, got)
		}
	}
	must(0, Install(t.Context(), env, &config.Config{}))
	want("after the removal", "theirs")
}

func FuzzOption(f *testing.F) {
	f.Add([]byte{0, 0, 0, 1, 9, 0, optTLS, 0, 1, tlsRequired})
	f.Add([]byte{0, optTLS, 0, 2, 1})
	f.Fuzz(func(t *testing.T, options []byte) {
		if value := option(options, optTLS); value != nil && len(value)+optionHead > len(options) {
			t.Errorf("%x has the value %x", options, value)
		}
	})
}
