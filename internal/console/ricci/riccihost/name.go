package riccihost

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/user"
	"strconv"

	"github.com/haobox/haobox/platform/transport"
)

// Account returns the name of the user who runs this program.
func Account() string {
	id := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

// newCertificate makes a certificate that names a program, its user and this machine, and returns it as PEM too.
func newCertificate(program string) (pair tls.Certificate, text []byte, err error) {
	config, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	if err != nil {
		return pair, nil, err
	}
	pair = tls.Certificate{PrivateKey: config.Certificates[0].PrivateKey}
	cert, err := x509.ParseCertificate(config.Certificates[0].Certificate[0])
	if err != nil {
		return pair, nil, err
	}
	host, _ := os.Hostname() // the address tells the machine, too
	cert.RawSubject = nil
	cert.Subject.CommonName = Account() + "@" + host
	cert.Subject.OrganizationalUnit = []string{program}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, pair.PrivateKey.(crypto.Signer).Public(),
		pair.PrivateKey)
	pair.Certificate = [][]byte{der}
	return pair, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), err
}
