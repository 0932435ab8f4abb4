package truststore

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform/sizelimit"
)

// grantPrefix, followed by a client's ID, is the path of a certificate that Grant has stored. The certificates of
// other clients are in the subdirectory "clients". Root must not write there: the user ricci could replace that
// directory with a link, and root would write wherever it leads.
const grantPrefix = CertDir + "/granted_"

// Grant trusts a certificate without a password, even if it was revoked. The caller must be root, and CertDir must
// exist: the listener, ricci's unprivileged process, creates it. The trust is listed, revoked and forgotten like that
// of any other client.
func (c *Clients) Grant(der []byte, now time.Time) error {
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	if _, err := x509.ParseCertificate(der); err != nil || len(text) > sizelimit.ClientCertificate.Max() {
		return fmt.Errorf("this is not a certificate of at most %v", sizelimit.ClientCertificate)
	}
	if c.Known([]*x509.Certificate{{Raw: der}}, now) {
		return nil
	}
	var e trust.Revocation
	id := trust.ID(der)
	// e stays zero if the client was never revoked.
	if err := load(c.FS, revocationPrefix+id, &e); err != nil {
		return err
	}
	// The note says since when the client is trusted. That must be later than its revocation, even if the clocks of
	// the nodes differ. Both files have the mode 0644 because the listener must read them; CertDir keeps others out.
	n := note{Since: trust.After(now, nil, []trust.Revocation{e}), Used: now}
	if err := save(c.FS, notePrefix+id, n, 0o644); err != nil {
		return err
	}
	return c.FS.WriteFile(grantPrefix+id, text, 0o644)
}
