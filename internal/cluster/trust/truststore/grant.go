package truststore

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
)

// grantPrefix begins the file of a client that root of a member has let in; the ID follows. It is not in the folder
// clients, because the user ricci could make that a link, and root would write wherever it leads.
const grantPrefix = CertDir + "/granted_"

// Grant trusts a certificate without a password, also if it was revoked. It is for root, after the listener has made
// its folder. The trust is listed, revoked and forgotten like that of any other client.
func (c *Clients) Grant(der []byte, now time.Time) error {
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	if _, err := x509.ParseCertificate(der); err != nil || len(text) >= maxCertFile {
		return fmt.Errorf("this is not a certificate of less than %d bytes", maxCertFile)
	}
	if c.Known([]*x509.Certificate{{Raw: der}}, now) {
		return nil
	}
	var e trust.Revocation
	id := trust.ID(der)
	if err := load(c.FS, revocationPrefix+id, &e); err != nil {
		return err
	}
	// The listener must read both files, and their folder keeps others out.
	n := note{Since: trust.After(now, nil, []trust.Revocation{e}), Used: now}
	if err := save(c.FS, notePrefix+id, n, 0o644); err != nil {
		return err
	}
	return c.FS.WriteFile(grantPrefix+id, text, 0o644)
}
