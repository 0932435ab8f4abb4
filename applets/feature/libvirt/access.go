// This file decides for "haobox init" how the nodes log in to the libvirt hosts with ssh.

package libvirt

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// keyComment marks the cluster's key in authorized_keys.
const keyComment = "haobox-fence"

// prepareAccess gives the cluster a key of its own and the keys of the hosts, so that a node that joins needs nothing
// in ~/.ssh. Files that a URI names stay as they are: each node needs its own. The result has the options of the
// fence device, and the contents of the files that the nodes need, by path.
func prepareAccess(ctx context.Context, env platform.Env, r driver.Request) (a driver.Access, err error) {
	// Without these two options, h.keyFile and h.knownHosts are set only if the URI itself names a file.
	hosts, err := hostsOfDevice(r.Options.With("identity_file", "").With("known_hosts", ""))
	if err != nil {
		return a, err
	}
	a = driver.Access{Options: r.Options, Files: map[string][]byte{}}
	for _, h := range hosts {
		r.Progress("connecting to libvirt at %s", h.URI)
		exists := func(socket string) bool {
			_, err := os.Stat(socket)
			return !errors.Is(err, fs.ErrNotExist)
		}
		if h.transport == "unix" && !slices.ContainsFunc(h.sockets(), exists) {
			return a, fmt.Errorf("%s means libvirt on this machine, which is not listening: "+
				"name the host that runs this guest, as in qemu+ssh://USER@HOST/system", h.URI)
		}
		if h.transport != "ssh" {
			continue
		}
		hostKey, err := h.confirmHostKey(ctx, env, r)
		if err != nil {
			return a, err
		}
		if h.knownHosts == "" {
			a.Options = a.Options.With("known_hosts", config.FenceHostsFile)
			a.Files[config.FenceHostsFile] = fmt.Appendln(a.Files[config.FenceHostsFile],
				knownhosts.Line([]string{h.address}, hostKey))
		}
		if h.keyFile != "" {
			continue
		}
		// All hosts get the same key, so each of them stores the same text. The call tests that this host accepts it.
		a.Options = a.Options.With("identity_file", config.FenceKeyFile)
		a.Files[config.FenceKeyFile], err = h.acceptedKey(ctx, env, r.Options.Get("identity_file"), hostKey)
		if err != nil {
			return a, err
		}
	}
	return a, nil
}

// handshake logs in with ssh, and ends the connection.
func (h Host) handshake(ctx context.Context, client *ssh.ClientConfig) error {
	return h.logIn(ctx, client, "")
}

// logIn is like handshake, and runs a script in between unless that is "".
func (h Host) logIn(ctx context.Context, client *ssh.ClientConfig, script string) error {
	ctx, cancel := h.limitLogin(ctx)
	defer cancel()
	tcp, err := new(net.Dialer).DialContext(ctx, "tcp", h.address)
	if err == nil {
		defer tcp.Close()
		defer context.AfterFunc(ctx, func() { tcp.Close() })()
		err = h.runOver(tcp, client, script)
	}
	if err != nil {
		return fmt.Errorf("connect to %s: %w", h.URI, cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// runOver does the work of logIn on a connection, which the caller closes.
func (h Host) runOver(tcp net.Conn, client *ssh.ClientConfig, script string) error {
	conn, channels, requests, err := ssh.NewClientConn(tcp, h.address, client)
	if err != nil || script == "" {
		return err
	}
	shell, err := ssh.NewClient(conn, channels, requests).NewSession()
	if err != nil {
		return err
	}
	return shell.Run(script)
}

// confirmHostKey returns the host's key, if this machine knows it already or the person confirms it.
func (h Host) confirmHostKey(ctx context.Context, env platform.Env, r driver.Request) (ssh.PublicKey, error) {
	h.knownHosts = cmp.Or(h.knownHosts, r.Options.Get("known_hosts"))
	// hostKeys returns a check of the known keys, and their algorithms. Hosts are looked up by name, so the TCP
	// address is left empty. unknownErr means that no key of the host is known. That is an error if the person has
	// named a file with host keys. Otherwise the person is asked to confirm the key.
	checkKey, algorithms, unknownErr := h.hostKeys(env.FS, "/root/.ssh", &net.TCPAddr{})
	if unknownErr != nil && h.knownHosts != "" {
		return nil, fmt.Errorf("connect to %s: %w", h.URI, unknownErr)
	}
	if unknownErr != nil { // This is the order of OpenSSH, so that people see the fingerprint that they know.
		algorithms = []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521,
			ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	}
	// The callback takes the host's key and aborts the handshake. So err matters only if no key has arrived.
	var key ssh.PublicKey
	err := h.handshake(ctx, &ssh.ClientConfig{HostKeyAlgorithms: algorithms,
		HostKeyCallback: func(_ string, _ net.Addr, shown ssh.PublicKey) error {
			key = shown
			return errors.New("only the host's key was wanted")
		}})
	if key == nil {
		return nil, fmt.Errorf("%w; check the URI, and that this machine reaches the host's ssh server", err)
	}
	if unknownErr != nil {
		return key, r.Trust(driver.Credential{
			Host: strings.TrimSuffix(h.address, ":22"), Kind: "host key", Fingerprint: ssh.FingerprintSHA256(key),
			Question:    `Does "ssh-keyscan localhost | ssh-keygen -lf -" show it on the host?`,
			Alternative: "known_hosts=FILE",
		})
	}
	if err := checkKey(h.address, &net.TCPAddr{}, key); err != nil {
		return nil, fmt.Errorf("%s presents the host key %s, which differs from the one in known_hosts: "+
			`if the host has a new key, remove the old one with "ssh-keygen -R %s"`,
			h.URI, ssh.FingerprintSHA256(key), knownhosts.Normalize(h.address))
	}
	if certificate, ok := key.(*ssh.Certificate); ok { // A line of known_hosts takes the plain key.
		return certificate.Key, nil
	}
	return key, nil
}

// acceptedKey returns the private key in a file, if the host accepts it. The default is the cluster's own key.
func (h Host) acceptedKey(ctx context.Context, env platform.Env, file string, hostKey ssh.PublicKey) ([]byte, error) {
	furtherAdvice := ""
	if file == "" {
		file, furtherAdvice = config.FenceKeyFile, ", or give a key that it accepts as identity_file=FILE"
		if err := makeKey(env.FS, file); err != nil {
			return nil, fmt.Errorf("create the cluster's SSH key: %w", err)
		}
	}
	key, err := readKey(env.FS, file)
	if err != nil {
		return nil, fmt.Errorf("read the SSH key: %w; identity_file=FILE names another", err)
	}
	algorithms := []string{hostKey.Type()}
	if hostKey.Type() == ssh.KeyAlgoRSA { // As an algorithm, that name would mean signatures with SHA-1.
		algorithms = []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	}
	user := cmp.Or(h.user, "root")
	err = h.handshake(ctx, &ssh.ClientConfig{User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(key.signer)},
		HostKeyCallback: ssh.FixedHostKey(hostKey), HostKeyAlgorithms: algorithms})
	if isKeyRefused(err) {
		name, port, _ := net.SplitHostPort(h.address) // parseURI has joined it.
		words := []string{"ssh-copy-id", "-i", file}
		if port != "22" {
			words = append(words, "-p", port)
		}
		words = append(words, user+"@"+name)
		return nil, fmt.Errorf("%s does not accept the key %s yet: run %q and then this command again%s",
			name, file, strings.Join(words, " "), furtherAdvice)
	}
	return key.text, err
}

// isKeyRefused reports whether a login has failed because the host accepts none of the keys. Package ssh has no
// error value for that, only this text.
func isKeyRefused(err error) bool {
	return err != nil && strings.Contains(err.Error(), "unable to authenticate")
}

// newKey makes a key for ssh. In FIPS mode, the sshd of RHEL 9 accepts none of Ed25519.
func newKey() (crypto.Signer, error) {
	if fips140.Enabled() {
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	_, private, err := ed25519.GenerateKey(nil)
	return private, err
}

// makeKey makes the cluster's key, unless it is there. It outlives an init that fails, because the person has to
// bring it to the host first.
func makeKey(files platform.FS, name string) error {
	_, err := files.Stat(name)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	private, err := newKey()
	if err != nil {
		return err
	}
	block, err := ssh.MarshalPrivateKey(private, keyComment)
	if err != nil {
		return err
	}
	public, err := ssh.NewPublicKey(private.Public())
	if err == nil {
		err = files.MkdirAll(path.Dir(name), 0o755)
	}
	if err == nil {
		line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))) + " " + keyComment + "\n"
		err = files.WriteFile(name+".pub", []byte(line), 0o644)
	}
	if err != nil {
		return err
	}
	return files.WriteFile(name, pem.EncodeToMemory(block), 0o600)
}
