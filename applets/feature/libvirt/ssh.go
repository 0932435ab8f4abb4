package libvirt

import (
	"cmp"
	"crypto/ed25519"
	"crypto/fips140"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// tunnel is a stream inside a connection of ssh. Its other methods, such as Close, are those of the whole connection.
type tunnel struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (t tunnel) Read(p []byte) (int, error)  { return t.in.Read(p) }
func (t tunnel) Write(p []byte) (int, error) { return t.out.Write(p) }

// overSSH logs in with a key, and reaches the daemon's socket. Where the server forwards none, it runs
// virt-ssh-helper as virsh does, which takes longer.
func (h Host) overSSH(env platform.Env, tcp net.Conn) (net.Conn, error) {
	settings, err := h.sshConfig(env.FS, tcp.RemoteAddr())
	if err != nil {
		return nil, err
	}
	conn, channels, requests, err := ssh.NewClientConn(tcp, h.address, settings)
	if changed, ok := errors.AsType[*knownhosts.KeyError](err); ok && len(changed.Want) > 0 {
		return nil, fmt.Errorf("the host's key is not the one in %s; if the host has a new key, replace that line",
			changed.Want[0].Filename)
	}
	if isKeyRefused(err) {
		return nil, fmt.Errorf("the host does not accept the key; add it to authorized_keys of %s there",
			settings.User)
	}
	if err != nil {
		return nil, err
	}
	client := ssh.NewClient(conn, channels, requests)
	for _, socket := range h.sockets() {
		stream, err := client.Dial("unix", socket)
		if err == nil {
			return tunnel{tcp, stream, stream}, nil
		}
		if h.socket != "" { // The helper could reach another daemon.
			return nil, fmt.Errorf("open %s as %s: %w", socket, settings.User, err)
		}
	}
	return runHelper(client, tcp, h.name)
}

// runHelper runs virt-ssh-helper on the host. When that ends, its message is the error of the next read. uri is
// qemu:///system or qemu:///session, so it needs no quoting. Both goroutines end when the caller closes the result.
func runHelper(client *ssh.Client, tcp net.Conn, uri string) (net.Conn, error) {
	session, err := client.NewSession()
	if err != nil {
		return nil, err
	}
	fromHelper, stdout := io.Pipe()
	stderr := platform.Head{Limit: 512}
	session.Stdout, session.Stderr = stdout, &stderr
	toHelper, err := session.StdinPipe()
	if err == nil {
		err = session.Start("virt-ssh-helper " + uri)
	}
	if err != nil {
		return nil, fmt.Errorf("run virt-ssh-helper: %w", err)
	}
	go func() {
		_ = session.Wait() // Its message says more than its status.
		said := strings.Join(strings.Fields(stderr.String()), " ")
		stdout.CloseWithError(errors.New(cmp.Or(said, "virt-ssh-helper has exited")))
	}()
	go func() {
		// After the connection has ended, nobody reads the pipe. Drain it, so that session.Wait can return.
		_ = client.Wait()
		_, _ = io.Copy(io.Discard, fromHelper)
	}()
	return tunnel{tcp, fromHelper, toHelper}, nil
}

// sshConfig reads the keys. It does not read ~/.ssh/config, and asks no ssh-agent: a daemon has none.
func (h Host) sshConfig(fs platform.FS, remote net.Addr) (*ssh.ClientConfig, error) {
	me := nss.Self()
	if me.Home == "" { // The lookup of this user has failed.
		me = nss.User{Name: "root", Home: "/root"}
	}
	folder := path.Join(me.Home, ".ssh")
	settings := &ssh.ClientConfig{User: cmp.Or(h.user, me.Name)}
	if fips140.Enforced() {
		// The library would prefer X25519 and AES-GCM with its own nonces, and then fail.
		settings.KeyExchanges = []string{ssh.KeyExchangeECDHP256, ssh.KeyExchangeECDHP384, ssh.KeyExchangeECDHP521}
		settings.Ciphers = []string{ssh.CipherAES256CTR, ssh.CipherAES128CTR}
	}
	var err error
	settings.HostKeyCallback, settings.HostKeyAlgorithms, err = h.hostKeys(fs, folder, remote)
	if err != nil {
		return nil, err
	}
	keys, err := h.ownKeys(fs, folder)
	settings.Auth = []ssh.AuthMethod{ssh.PublicKeys(keys...)}
	return settings, err
}

// ownKeys returns the key that was named, or else those in folder that need no passphrase.
func (h Host) ownKeys(fs platform.FS, folder string) (keys []ssh.Signer, err error) {
	read := func(name string) error {
		key, err := readKey(fs, name)
		if err == nil {
			keys = append(keys, key.signer)
		}
		return err
	}
	if h.keyFile != "" {
		err = read(h.keyFile)
		return keys, err
	}
	for _, name := range []string{"id_ed25519", "id_ecdsa", "id_rsa"} {
		_ = read(path.Join(folder, name)) // One is enough.
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s has no key without a passphrase; create one with ssh-keygen, or set identity_file",
			folder)
	}
	return keys, nil
}

// hostKeys returns the check of the host's key, and the algorithms of the keys that are known. A host has several
// keys, and must be asked for one of those.
func (h Host) hostKeys(fs platform.FS, folder string, remote net.Addr) (ssh.HostKeyCallback, []string, error) {
	files := []string{h.knownHosts}
	if h.knownHosts == "" {
		files = []string{path.Join(folder, "known_hosts"), "/etc/ssh/ssh_known_hosts"}
	}
	existing := slices.DeleteFunc(slices.Clone(files), func(name string) bool {
		_, err := fs.Stat(name)
		return err != nil
	})
	lookUp, err := knownhosts.New(existing...)
	if err != nil {
		return nil, nil, err
	}
	check := func(name string, remote net.Addr, key ssh.PublicKey) (err error) {
		// ssh's HashKnownHosts hides host names with SHA-1. FIPS mode can allow that, as it is not what protects the
		// connection.
		fips140.WithoutEnforcement(func() { err = lookUp(name, remote, key) })
		return err
	}
	// Package knownhosts cannot list the keys of a host, but its error for a wrong key does. So check an all-zero key.
	wrongKey, err := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	if err != nil {
		return nil, nil, err
	}
	refusal, ok := errors.AsType[*knownhosts.KeyError](check(h.address, remote, wrongKey))
	if !ok || len(refusal.Want) == 0 {
		remedy := "log in once with ssh, or add it with ssh-keyscan"
		if files[0] == config.FenceHostsFile { // All nodes need the same file.
			remedy = `add it to a copy with ssh-keyscan, and run "haobox security secret set ` + files[0] + ` <COPY"`
		}
		return nil, nil, fmt.Errorf("%s has no key for the host; %s", files[0], remedy)
	}
	var algorithms []string
	for _, known := range refusal.Want {
		switch {
		case isAuthority(fs, known):
			algorithms = append(algorithms, ssh.CertAlgoED25519v01, ssh.CertAlgoECDSA256v01, ssh.CertAlgoRSASHA512v01)
		case known.Key.Type() == ssh.KeyAlgoRSA:
			algorithms = append(algorithms, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		default:
			algorithms = append(algorithms, known.Key.Type())
		}
	}
	return check, algorithms, nil
}

// isAuthority reports whether a known key is one that signs the keys of hosts.
func isAuthority(fs platform.FS, known knownhosts.KnownKey) bool {
	text, _ := fs.ReadFile(known.Filename) // Without the text, it counts as a plain key.
	lines := strings.Split(string(text), "\n")
	return known.Line <= len(lines) && strings.HasPrefix(strings.TrimSpace(lines[known.Line-1]), "@cert-authority")
}
