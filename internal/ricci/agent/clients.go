package agent

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// CertDir belongs to the listener and has the files of the original.
	StateDir = "/var/lib/ricci"
	CertDir  = StateDir + "/certs"
	// QueueDir is the worker's. Differs from ricci, whose queue was in StateDir:
	// what decides for root must be where nobody else can put it.
	QueueDir = "/var/lib/haobox/ricci"
)

const (
	// maxCertFile is the largest file of a client that is read, as in the original.
	maxCertFile = 10 << 10
	// maxTrusted bounds the files. Our choice: each luci and each user of ccs has one.
	maxTrusted = 1000
)

// Clients are the certificates of the clients that have authenticated, a file each
// in CertDir/clients. Who has a certificate that an authority in auth_CAs.pem
// signed is known as well.
type Clients struct {
	FS platform.FS
	mu sync.Mutex // changes are made one at a time
}

// Trusted is a client.
type Trusted struct {
	Fingerprint string
	Name        string
	Since       time.Time
	file        string
	der         []byte
}

// Fingerprint is the SHA-256 of a certificate.
func Fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

// List returns the clients. What is not a certificate is left out.
func (c *Clients) List() ([]Trusted, error) {
	files, err := c.FS.ReadDir(CertDir + "/clients")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var out []Trusted
	for _, f := range files {
		info, ierr := f.Info()
		if ierr != nil || !info.Mode().IsRegular() || info.Size() >= maxCertFile {
			continue
		}
		name := path.Join(CertDir, "clients", f.Name())
		text, rerr := c.FS.ReadFile(name)
		block, _ := pem.Decode(text)
		if rerr != nil || block == nil {
			continue
		}
		t := Trusted{Fingerprint: Fingerprint(block.Bytes), Since: info.ModTime(), file: name, der: block.Bytes}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			t.Name = cert.Subject.CommonName
		}
		out = append(out, t)
	}
	return out, err
}

// Known reports whether the client with this certificate, and those that its
// chain has besides, has authenticated.
func (c *Clients) Known(chain []*x509.Certificate, now time.Time) bool {
	trusted, _ := c.List()
	for _, t := range trusted {
		if bytes.Equal(t.der, chain[0].Raw) {
			return true
		}
	}
	text, err := c.FS.ReadFile(CertDir + "/auth_CAs.pem")
	roots, others := x509.NewCertPool(), x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(text) {
		return false
	}
	for _, o := range chain[1:] {
		others.AddCert(o)
	}
	_, err = chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil
}

// Add trusts a certificate.
func (c *Clients) Add(der []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, err := c.List()
	if err != nil {
		return fmt.Errorf("read the trusted certificates: %w", err)
	}
	if len(all) >= maxTrusted {
		return fmt.Errorf("there are %d trusted certificates: remove some with ricci --revoke", len(all))
	}
	for _, t := range all {
		if bytes.Equal(t.der, der) {
			return nil
		}
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	if len(text) >= maxCertFile {
		return fmt.Errorf("the certificate has %d bytes, at most %d are stored", len(text), maxCertFile)
	}
	if err := c.FS.MkdirAll(CertDir+"/clients", 0o700); err != nil {
		return err
	}
	return c.FS.WriteFile(CertDir+"/clients/client_cert_"+rand.Text()[:6], text, 0o600)
}

// Remove forgets a certificate.
func (c *Clients) Remove(der []byte) error {
	_, err := c.Revoke(Fingerprint(der))
	return err
}

// Revoke forgets the certificates whose fingerprint begins so, and returns how many.
func (c *Clients) Revoke(fingerprint string) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, err := c.List()
	for _, t := range all {
		if strings.HasPrefix(t.Fingerprint, fingerprint) && err == nil {
			err = c.FS.Remove(t.file)
			n++
		}
	}
	return n, err
}
