package libvirt

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func keyOf(seed byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))
}

// sshServer has two host keys, and accepts key 1. Each channel that it opens says what it leads to.
func sshServer(t *testing.T, forwards bool) string {
	t.Helper()
	config := &ssh.ServerConfig{}
	config.PublicKeyCallback = func(_ ssh.ConnMetadata, k ssh.PublicKey) (*ssh.Permissions, error) {
		if string(k.Marshal()) != string(must(ssh.NewPublicKey(keyOf(1).Public())).Marshal()) {
			return nil, errors.New("unknown key")
		}
		return nil, nil
	}
	config.AddHostKey(must(ssh.NewSignerFromKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))))
	config.AddHostKey(must(ssh.NewSignerFromKey(keyOf(2))))
	return serve(t, func(conn net.Conn) {
		_, channels, requests, err := ssh.NewServerConn(conn, config)
		if err != nil {
			return
		}
		go ssh.DiscardRequests(requests)
		for c := range channels {
			answerChannel(c, forwards)
		}
	})
}

func answerChannel(c ssh.NewChannel, forwards bool) {
	isSession := c.ChannelType() == "session"
	if !isSession && (!forwards || !strings.Contains(string(c.ExtraData()), "/libvirt-sock")) {
		_ = c.Reject(ssh.Prohibited, "no")
		return
	}
	stream, requests, err := c.Accept()
	if err != nil {
		return
	}
	defer stream.Close()
	what := "socket"
	if isSession {
		r := <-requests
		_ = r.Reply(true, nil)
		what = string(r.Payload[4:])
	}
	_, _ = io.WriteString(stream, what)
}

func TestSSH(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		forwards       bool
		own, knownHost byte // Key 0 stands for none.
		want           string
	}{
		{"only one of the host's keys is known", true, 1, 2, "socket"},
		{"the host forwards no sockets", false, 1, 2, "virt-ssh-helper qemu:///system"},
		{"the host is unknown", true, 1, 0, "has no key for the host"},
		{"the host has another key", true, 1, 3, "the host's key is not the one in"},
		{"the host refuses our key", true, 3, 2, "add it to authorized_keys of fence"},
	} {
		address, dir := sshServer(t, c.forwards), t.TempDir()
		key, known := filepath.Join(dir, "key"), filepath.Join(dir, "known")
		err := platformtest.WriteFile(key, string(pem.EncodeToMemory(must(ssh.MarshalPrivateKey(keyOf(c.own), "")))),
			0o600)
		if c.knownHost != 0 && err == nil {
			name := address
			fips140.WithoutEnforcement(func() { name = knownhosts.HashHostname(knownhosts.Normalize(address)) })
			line := knownhosts.Line([]string{name}, must(ssh.NewPublicKey(keyOf(c.knownHost).Public())))
			err = platformtest.WriteFile(known, line+"\n", 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		env := platformtest.NewEnv(t).Env
		env.FS = host.NewFS("/")
		input := fmt.Sprintf("uri=qemu+ssh://fence@%s/system\nidentity_file=%s\nknown_hosts=%s", address, key, known)
		conn, err := must(hostsOf(input))[0].dial(t.Context(), env, nil)
		got := fmt.Sprint(err)
		if err == nil {
			said, _ := io.ReadAll(conn) // The end of the helper is an error.
			got = string(said)
			conn.Close()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}

// selfSigned returns a certificate for this machine with one of the keys, and that key.
func selfSigned(seed byte) (certificate, key []byte) {
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, keyOf(seed).Public(), keyOf(seed)))
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(keyOf(seed)))})
}

func TestTLS(t *testing.T) {
	t.Parallel()
	server, serverKey := selfSigned(1)
	own, ownKey := selfSigned(2)
	for _, c := range []struct {
		trusted    []byte
		says, want string
	}{
		{server, "\x01", "<nil>"},
		{server, "\x00", "does not accept clientcert.pem"},
		{own, "\x01", "unknown authority"},
	} {
		address := serve(t, func(conn net.Conn) {
			_, _ = io.WriteString(tls.Server(conn, &tls.Config{
				Certificates: []tls.Certificate{must(tls.X509KeyPair(server, serverKey))},
				ClientAuth:   tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12,
			}), c.says)
		})
		env := platformtest.NewEnv(t)
		for name, text := range map[string][]byte{"cacert": c.trusted, "clientcert": own, "clientkey": ownKey} {
			if err := platformtest.WriteFile(filepath.Join(env.Root, name+".pem"), string(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		conn, err := must(hostsOf("uri=qemu://" + address + "/system?pkipath=/"))[0].dial(t.Context(), env.Env, nil)
		if err == nil {
			conn.Close()
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v; want %s", err, c.want)
		}
		found := Driver{}.Inspect(t.Context(), env.Env, AgentName, []byte("uri=qemu://"+address+"/system?pkipath=/"))
		if len(found) != 1 || found[0].Expires.IsZero() != (c.says == "\x00") ||
			strings.Contains(found[0].Fault, "unknown authority") != (c.want == "unknown authority") {
			t.Errorf("with %s, the inspection has found %+v", c.want, found)
		}
	}
}

func TestFIPS(t *testing.T) {
	if !platformtest.InFIPSMode(t, "TestSSH", "TestTLS") {
		return
	}
	files := platformtest.NewEnv(t).Env.FS
	if err := makeKey(files, config.FenceKeyFile); err != nil {
		t.Fatal(err)
	}
	key := must(ssh.ParsePrivateKey(must(files.ReadFile(config.FenceKeyFile))))
	if got := key.PublicKey().Type(); got != ssh.KeyAlgoECDSA256 {
		t.Errorf("the cluster's key is of the type %s", got)
	}
}
