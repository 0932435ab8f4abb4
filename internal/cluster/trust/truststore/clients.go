// This file keeps the certificates of the clients that ricci trusts, such as luci and ccs. "The original" is the ricci
// of RHEL 6, whose files stay usable. Beside its certificate, a client has a "note" with its addresses and its last
// use, because a client that is unused for too long expires. It may also have a revocation. An
// "authority" is a certificate in auth_CAs.pem, and each client whose certificate it has signed is trusted.
//
// ricci has two parts. The "listener" accepts connections as the user ricci, and the "worker" does what needs root. A
// client becomes trusted by giving the password (Add), or because root lets it in (Grant).

package truststore

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// StateDir is the home of the user ricci.
	StateDir = "/var/lib/ricci"
	// CertDir belongs to the listener and has the files of the original.
	CertDir = identity.NodeDir
	// QueueDir belongs to the worker. The original has its queue in StateDir, but root acts on these files, so they
	// must be where no other user can write.
	QueueDir = "/var/lib/haobox/ricci"
)

const (
	// MaxTrusted bounds the files. Our choice: each luci and each user of ccs has one.
	MaxTrusted = 1000
	// maxFrom bounds the addresses that are kept of a client. Our choice.
	maxFrom = 8
	// noteEvery is how often the use of a client is written down. Our choice.
	noteEvery = time.Hour
)

// The listener writes a note for each client, and root writes revocations. Each is a file
// whose name ends in the ID, so a request cannot write over a revocation.
const (
	notePrefix       = CertDir + "/note_"
	revocationPrefix = CertDir + "/end_"
)

// Clients are the certificates of the clients that have authenticated, a file each
// in CertDir/clients. A client with a certificate that an authority in auth_CAs.pem
// signed is known as well.
type Clients struct {
	FS platform.FS
	mu sync.Mutex // changes are made one at a time
}

// clientFile is a file of CertDir/clients, or one that Grant has written.
type clientFile struct {
	file    string
	der     []byte
	written time.Time
}

// note is what a certificate does not say.
type note struct {
	Since time.Time `json:"since"`
	Used  time.Time `json:"used"`
	From  []string  `json:"from,omitempty"`
	// Chain is set for a client of an authority, which has no other file.
	Chain [][]byte `json:"chain,omitempty"`
}

// files returns the clients' files, and leaves out what is not a certificate. After an error, it still returns those
// that it could read.
func (c *Clients) files() ([]clientFile, error) {
	authenticated, err := c.filesIn(CertDir+"/clients", "")
	granted, err2 := c.filesIn(CertDir, grantPrefix)
	return append(granted, authenticated...), cmp.Or(err, err2)
}

// filesIn returns the certificates in a folder whose whole names begin with prefix.
func (c *Clients) filesIn(dir, prefix string) ([]clientFile, error) {
	files, err := c.FS.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var out []clientFile
	for _, f := range files {
		name := path.Join(dir, f.Name())
		if !strings.HasPrefix(name, prefix) {
			continue
		}
		info, ierr := f.Info()
		if ierr != nil || !mayBeCertificate(info) {
			continue
		}
		text, rerr := c.FS.ReadFile(name)
		block, _ := pem.Decode(pemfile.Text(text))
		if rerr != nil || block == nil {
			continue
		}
		out = append(out, clientFile{name, block.Bytes, info.ModTime()})
	}
	return out, err
}

// mayBeCertificate reports whether a file is safe to read. Another user may have put a pipe or a huge file there.
func mayBeCertificate(info fs.FileInfo) bool {
	return info.Mode().IsRegular() && info.Size() <= int64(sizelimit.ClientCertificate.Max())
}

// load reads a file of JSON. A missing one leaves v as it is.
func load(files platform.FS, name string, v any) error {
	text, err := files.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err == nil {
		err = json.Unmarshal(text, v)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

func save(files platform.FS, name string, v any, mode fs.FileMode) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return files.WriteFile(name, text, mode)
}

// note returns the zero value if there is none that can be read.
func (c *Clients) note(id string) (n note) {
	_ = load(c.FS, notePrefix+id, &n)
	return n
}

// applyRevocation limits t by its revocation, if there is one. One that cannot be read counts as in force.
func (c *Clients) applyRevocation(t trust.Trust, now time.Time) (_ trust.Trust, valid bool) {
	var e trust.Revocation
	if load(c.FS, revocationPrefix+t.ID, &e) != nil {
		return t, false
	}
	return e.Limit(t, now)
}

// client returns the trust of a file, and whether it is in force. It expires some time after the last use in its note.
// A file of the original ricci has no note, and so does not expire until Clients.Start has written one.
func (c *Clients) client(f clientFile, now time.Time) (_ trust.Trust, valid bool) {
	t := trust.Trust{ID: trust.ID(f.der)}
	if cert, err := x509.ParseCertificate(f.der); err == nil {
		t = trust.Of(cert)
	}
	n := c.note(t.ID)
	t.Kind, t.By = trust.Client, "ricci's password"
	t.From, t.Since = n.From, cmp.Or(n.Since, f.written)
	if strings.HasPrefix(f.file, grantPrefix) {
		t.By = "haobox cluster luci enable"
	}
	if !n.Used.IsZero() {
		t.Until, t.Renews = n.Used.Add(trust.MaxUnused), true
	}
	return c.applyRevocation(t, now)
}

const authorityFile = CertDir + "/auth_CAs.pem"

func (c *Clients) authorities() []*x509.Certificate {
	text, _ := c.FS.ReadFile(authorityFile) // without the file there are none
	all, _ := pemfile.Certificates(text)
	return all
}

// authority returns the trust of a certificate as an authority, and whether it has neither expired nor been revoked.
func (c *Clients) authority(cert *x509.Certificate, now time.Time) (_ trust.Trust, valid bool) {
	t := trust.Of(cert)
	t.Kind, t.By, t.Since, t.Until = trust.Authority, "auth_CAs.pem", cert.NotBefore, cert.NotAfter
	return c.applyRevocation(t, now)
}

// signedID is the ID of a client of an authority. It is that of its key: the owner of
// a certificate can change the bytes of the signature and keep it valid.
func signedID(cert *x509.Certificate) string { return trust.ID(cert.RawSubjectPublicKeyInfo) }

// signed returns the trust that an authority gives to the first certificate of a chain.
func (c *Clients) signed(chain []*x509.Certificate, now time.Time) (t trust.Trust, valid bool) {
	all := c.authorities()
	if len(all) == 0 {
		return t, false
	}
	roots, others := x509.NewCertPool(), x509.NewCertPool()
	for _, a := range all {
		roots.AddCert(a)
	}
	for _, o := range chain[1:] {
		others.AddCert(o)
	}
	ways, _ := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}) // an error gives no ways
	hasEnded := func(cert *x509.Certificate) bool { // It is revoked, or has expired.
		_, valid := c.authority(cert, now)
		return !valid
	}
	// Each way is a chain from the client's certificate to an authority, which is its last element. One is enough.
	for _, way := range ways {
		if slices.ContainsFunc(way, hasEnded) {
			continue
		}
		t = trust.Of(chain[0])
		n := c.note(signedID(chain[0]))
		t.ID, t.Kind, t.By = signedID(chain[0]), trust.Signed, "authority "+trust.Of(way[len(way)-1]).Name
		t.From, t.Since, t.Until = n.From, n.Since, chain[0].NotAfter
		return c.applyRevocation(t, now)
	}
	return t, false
}

// find returns the trust of the client that has shown a chain of certificates, its own first.
func (c *Clients) find(chain []*x509.Certificate, now time.Time) (_ trust.Trust, valid bool) {
	all, _ := c.files() // A folder that cannot be read makes its clients unknown, and must not keep the others out.
	for _, f := range all {
		if bytes.Equal(f.der, chain[0].Raw) {
			if t, valid := c.client(f, now); valid {
				return t, true
			}
		}
	}
	return c.signed(chain, now)
}

// Known reports whether a client is trusted. chain has the certificates that it has shown, its own first, and must not
// be empty.
func (c *Clients) Known(chain []*x509.Certificate, now time.Time) bool {
	_, valid := c.find(chain, now)
	return valid
}

// Use is Known for a client that is making a request. It also notes the time and the client's address.
func (c *Clients) Use(chain []*x509.Certificate, from netip.Addr, now time.Time) bool {
	t, valid := c.find(chain, now)
	if !valid {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.note(t.ID)
	if now.Sub(n.Used) >= noteEvery || !slices.Contains(n.From, from.String()) {
		n.Since = cmp.Or(n.Since, t.Since, now)
		if t.Kind == trust.Signed {
			n.Chain = nil
			for _, cert := range chain {
				n.Chain = append(n.Chain, cert.Raw)
			}
		}
		_ = c.noteUse(t.ID, n, from, now) // a full disk must not keep luci out
	}
	return true
}

// noteUse writes a note. It keeps the first address and the latest ones.
func (c *Clients) noteUse(id string, n note, from netip.Addr, now time.Time) error {
	if now.After(n.Used) { // a clock that is behind for a while must not age a client
		n.Used = now
	}
	if !slices.Contains(n.From, from.String()) {
		n.From = append(n.From, from.String())
		if len(n.From) > maxFrom {
			n.From = slices.Delete(n.From, 1, 2) // This is the oldest one after the first.
		}
	}
	return save(c.FS, notePrefix+id, n, 0o600)
}

// Start begins to count the time without use for files without a note, such as those of the original ricci.
func (c *Clients) Start(now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, err := c.files()
	for _, f := range all {
		if id := trust.ID(f.der); c.note(id).Used.IsZero() {
			err = errors.Join(err, save(c.FS, notePrefix+id, note{Since: f.written, Used: now}, 0o600))
		}
	}
	return err
}

// Add trusts a certificate whose owner has given the password, also if it was revoked.
func (c *Clients) Add(der []byte, from netip.Addr, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var e trust.Revocation
	id := trust.ID(der)
	all, err := c.files()
	if err == nil {
		err = load(c.FS, revocationPrefix+id, &e)
	}
	if err != nil {
		return fmt.Errorf("read the trusted certificates: %w", err)
	}
	all = slices.DeleteFunc(all, func(f clientFile) bool { // Expired clients are deleted, to make room.
		t, valid := c.client(f, now)
		expired := !t.Until.IsZero() && !now.Before(t.Until)
		if valid || !expired {
			return false
		}
		return c.forget(f) == nil
	})
	if len(all) >= MaxTrusted {
		return fmt.Errorf("there are %d trusted certificates: remove some with ricci --revoke", len(all))
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	if err := sizelimit.ClientCertificate.Check(len(text)); err != nil {
		return fmt.Errorf("the certificate is %w", err)
	}
	if err := c.FS.MkdirAll(CertDir+"/clients", 0o700); err != nil {
		return err
	}
	// The new trust must begin after the revocation, even if the node that has revoked it had a faster clock.
	since := trust.After(now, nil, []trust.Revocation{e})
	err = c.noteUse(id, note{Since: since, From: c.note(id).From}, from, now)
	if err != nil || slices.ContainsFunc(all, func(f clientFile) bool { return bytes.Equal(f.der, der) }) {
		return err
	}
	return c.FS.WriteFile(CertDir+"/clients/client_cert_"+rand.Text()[:6], text, 0o600)
}

// Remove forgets a certificate on this node.
func (c *Clients) Remove(der []byte) error {
	return c.removeIf(func(f clientFile) bool { return bytes.Equal(f.der, der) })
}

func (c *Clients) removeIf(gone func(clientFile) bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, err := c.files()
	for _, f := range all {
		if gone(f) {
			if failure := c.forget(f); failure != nil {
				err = failure
			}
		}
	}
	return err
}

func (c *Clients) forget(f clientFile) error {
	if err := remove(c.FS, f.file); err != nil {
		return err
	}
	return remove(c.FS, notePrefix+trust.ID(f.der))
}

// remove succeeds if the file is gone afterwards.
func remove(files platform.FS, name string) error {
	if err := files.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
