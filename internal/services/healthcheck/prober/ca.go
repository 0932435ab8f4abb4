package prober

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// maxCAFile is the size of the largest CA file, in bytes. Our choice: a distribution's whole bundle has 250 KiB.
const maxCAFile = 4 << 20

// caFiles parses a CA file only when its content has changed. It is safe for concurrent use.
type caFiles struct{ byName sync.Map }

type caFile struct {
	text  []byte
	roots *x509.CertPool
}

// load returns the certificates that HealthCheck.CA names, or nil if it names no file.
func (c *caFiles) load(files platform.FS, name string) (*x509.CertPool, error) {
	if name == "" || name == resource.NoCA {
		return nil, nil
	}
	var text []byte
	info, err := files.Stat(name)
	if err == nil && info.Mode().IsRegular() && info.Size() > 0 && info.Size() <= maxCAFile {
		text, err = files.ReadFile(name)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA file %s: %w", name, cmp.Or(errors.Unwrap(err), err))
	}
	if known, ok := c.byName.Load(name); ok && bytes.Equal(known.(caFile).text, text) {
		return known.(caFile).roots, nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("the CA file %s has no certificate in PEM format", name)
	}
	c.byName.Store(name, caFile{text, roots})
	return roots, nil
}
