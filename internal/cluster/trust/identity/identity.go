// Package identity keeps the certificates by which ricci and its clients authenticate each other. All of them are
// self-signed, so a peer is identified by the fingerprint of its certificate and not by the name in it.
package identity

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/transport"
)

// newCertificate makes a certificate that names a program, its user and this machine, and returns it as PEM too.
func newCertificate(program string) (pair tls.Certificate, text []byte, err error) {
	// Package transport makes a new key, and a self-signed certificate with the names of this machine. That serves as
	// the template: it gets another subject, and is signed again with the same key.
	config, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	if err != nil {
		return pair, nil, err
	}
	pair = tls.Certificate{PrivateKey: config.Certificates[0].PrivateKey}
	cert, err := x509.ParseCertificate(config.Certificates[0].Certificate[0])
	if err != nil {
		return pair, nil, err
	}
	host, _ := os.Hostname() // The name is only shown, so it may be empty.
	// CreateCertificate would use RawSubject in place of Subject.
	cert.RawSubject = nil
	cert.Subject.CommonName = nss.Self().Name + "@" + host
	cert.Subject.OrganizationalUnit = []string{program}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, pair.PrivateKey.(crypto.Signer).Public(),
		pair.PrivateKey)
	pair.Certificate = [][]byte{der}
	return pair, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), err
}

// CertFile and keyFile are the names that ricci and ccs use on RHEL 6, so their files stay usable.
const CertFile, keyFile = "cacert.pem", "privkey.pem"

// These are for the wait while another process makes the certificate, which takes milliseconds. Our choice.
const (
	lockLimit = 30 * time.Second
	lockPause = 10 * time.Millisecond
)

// create makes the certificate and the key of a folder, unless another process has just done so. Without the lock, the
// key of one process and the certificate of another could remain. It writes the key first, so an attempt that was cut
// off is repeated, and whoever finds the certificate finds its key.
func create(fsys platform.FS, dir, program string) error {
	release, err := proc.Hold(fsys.Path(dir))
	for waited := time.Duration(0); errors.Is(err, proc.ErrLocked) && waited < lockLimit; waited += lockPause {
		time.Sleep(lockPause)
		release, err = proc.Hold(fsys.Path(dir))
	}
	if err != nil {
		return fmt.Errorf("make a certificate in %s: %w", dir, err)
	}
	defer release()
	if _, err := fsys.Stat(path.Join(dir, CertFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	pair, text, err := newCertificate(program)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return err
	}
	key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	if err := fsys.WriteFile(path.Join(dir, keyFile), key, 0o600); err != nil {
		return err
	}
	return fsys.WriteFile(path.Join(dir, CertFile), text, 0o644)
}

// Load reads cacert.pem and privkey.pem of a folder. If the certificate is missing, it makes both in the name of a
// program. The error wraps ErrDamaged if there is a certificate, but its key is missing or the two do not make a pair.
func Load(fsys platform.FS, dir, program string) (pair tls.Certificate, err error) {
	certFile, keyFile := path.Join(dir, CertFile), path.Join(dir, keyFile)
	cert, err := fsys.ReadFile(certFile)
	if errors.Is(err, fs.ErrNotExist) {
		if err := create(fsys, dir, program); err != nil {
			return pair, err
		}
		cert, err = fsys.ReadFile(certFile)
	}
	if err != nil {
		return pair, err
	}
	key, err := fsys.ReadFile(keyFile)
	if err == nil {
		pair, err = pemfile.KeyPair(cert, key)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return pair, err
	}
	if err != nil {
		return pair, fmt.Errorf("%w in %s: %w", ErrDamaged, dir, err)
	}
	return pair, nil
}

// Remove deletes the certificate and the key in a subfolder of home, so that the next Load makes new ones. It follows
// no link out of home, which may belong to another user.
func Remove(fsys platform.FS, home, dir string) error {
	root, err := fsys.OpenRoot(home)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		defer root.Close()
		certErr := root.RemoveAll(path.Join(dir, CertFile))
		keyErr := root.RemoveAll(path.Join(dir, keyFile)) // The key must go, even if the certificate stays.
		err = cmp.Or(certErr, keyErr)
	}
	if err != nil {
		return fmt.Errorf("remove the private key in %s: %w", path.Join(home, dir), err)
	}
	return nil
}

// ErrDamaged means that a certificate cannot be decoded, or lacks its key.
var ErrDamaged = errors.New("the certificate or its key is damaged")

// NodeDir is where ricci has the certificate of this node.
const NodeDir = "/var/lib/ricci/certs"

// NodeFingerprint returns the SHA-256 of the certificate of this node's ricci, in hexadecimal.
func NodeFingerprint(fsys platform.FS) (string, error) {
	file := path.Join(NodeDir, CertFile)
	text, err := fsys.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "",
			fmt.Errorf("%w; ricci creates its certificate when it first starts: "+
				`run "systemctl enable --now haobox-ricci"`, err)
	} else if err != nil {
		return "", fmt.Errorf("read the certificate of this node: %w", err)
	}
	block, _ := pem.Decode(pemfile.Text(text))
	if block == nil {
		return "", fmt.Errorf("%s is not a certificate", file)
	}
	return trust.ID(block.Bytes), nil
}
