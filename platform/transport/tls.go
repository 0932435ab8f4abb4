package transport

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/fips140"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These are the reasons why a TLS connection fails. Their texts say what the user can do. ssl_ca and disable_ssl in
// them are parameters of the fence agents.
var (
	// ErrPlainServer means that the server does not speak TLS.
	ErrPlainServer = errors.New(
		"the server does not speak TLS on this port: use the TLS port, or connect without TLS (tcp:, disable_ssl=1)")
	// ErrNoHandshake means that the server ended the connection in the handshake.
	ErrNoHandshake = errors.New("the server closed the connection during the TLS handshake: " +
		"perhaps it does not speak TLS on this port (tcp:, disable_ssl=1)")
	// ErrSilentServer means that the server took the connection, and did not finish the handshake in time.
	// That is no evidence of a server without TLS, so the text must not advise sending a password in clear.
	ErrSilentServer = errors.New("the TLS handshake did not finish in time: " +
		"try again, and check the port and the load of both machines")
	// ErrUntrusted means that no trusted authority signed the server's certificate.
	ErrUntrusted = errors.New("the server's certificate is signed by an unknown authority: " +
		"give the CA certificate (ssl_ca=FILE)")
	// ErrWrongHost means that the certificate belongs to another host.
	ErrWrongHost = errors.New("the server's certificate is for another host: connect by a name in the certificate")
	// ErrWeakSignature means that an authority signed the certificate with SHA-1 or MD5.
	ErrWeakSignature = errors.New("the server's certificate has an outdated signature: renew it, " +
		"or trust this specific certificate (ssl_ca=FILE)")
	// ErrExpired means that the certificate has expired, or is not valid yet.
	ErrExpired = errors.New("the server's certificate is not valid at this time: renew it, or correct the clock")
	// ErrTLSVersion means that the server speaks only versions below 1.2.
	ErrTLSVersion = errors.New("the server does not support TLS 1.2 or later: enable it there")
	// ErrCipherSuite means that the server accepts none of the cipher suites.
	ErrCipherSuite = errors.New("the server accepts none of the cipher suites offered: " +
		"enable one there with AES and ECDHE, or AES and RSA")
	// ErrFIPSCipherSuite takes the place of ErrCipherSuite in FIPS mode.
	ErrFIPSCipherSuite = errors.New("the server accepts none of the cipher suites that FIPS mode allows: " +
		"enable one there with AES-GCM and ECDHE on P-256")
	// ErrCAFile means that the file with the authorities' certificates is unusable.
	ErrCAFile = errors.New("no certificate authorities")
)

// ClientTLS says how a client checks a server.
type ClientTLS struct {
	// CAFile is a file of certificates to trust in place of the system's.
	// Without it, SSL_CERT_FILE and SSL_CERT_DIR choose the system's.
	CAFile string
	// Pinned are further certificates to trust, if the server sends them. Their names and dates still count.
	Pinned []Fingerprint
	// Insecure trusts any certificate.
	Insecure bool
	// ServerName is the name to check and to ask for; "" is the host.
	ServerName string
	// Warn, if set, is told of each connection whose security is outdated. It
	// may be called from several goroutines.
	Warn func(text string)

	// observe, if set, gets the result of each check of a server's certificates.
	observe func(Verdict)
}

// The warnings of a connection that is outdated, but safe enough to use.
const (
	warnNoForwardSecrecy = "the TLS server offers no cipher suite with ECDHE: " +
		"anyone who obtains its key can read passwords from recorded traffic; enable one there"
	warnCommonName = "the TLS server's certificate names its host only in the Common Name, which is outdated: " +
		"renew it with a subject alternative name"
)

// cipherSuites returns the suites that Go considers secure, and those with RSA key exchange, because older z/VM
// systems have no others. OpenSSL offers them as well. The order does not matter: Go applies its own preference.
func cipherSuites() []uint16 {
	ids := []uint16{
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA, tls.TLS_RSA_WITH_AES_128_CBC_SHA256,
	}
	for _, s := range tls.CipherSuites() {
		ids = append(ids, s.ID)
	}
	return ids
}

func (c ClientTLS) warn(text string) {
	if c.Warn != nil {
		c.Warn(text)
	}
}

// verify checks the certificates that the server has sent in a handshake: their signatures, dates and names.
func (c ClientTLS) verify(state tls.ConnectionState, roots *x509.CertPool) error {
	v := c.checkChain(state.PeerCertificates, roots)
	if c.observe != nil {
		c.observe(v)
	}
	return v.Err
}

// verifyHost compares the name of the host with the certificate. Without any
// alternative name in it the Common Name counts, as in OpenSSL.
func (c ClientTLS) verifyHost(cert *x509.Certificate, host string) error {
	err := cert.VerifyHostname(host)
	hasAlternativeNames := len(cert.DNSNames) > 0 || len(cert.IPAddresses) > 0
	if err == nil || hasAlternativeNames {
		return err
	}
	name := cert.Subject.CommonName
	// Go ignores the Common Name. A stand-in certificate that has it as a DNS name gets Go's matching of wildcards.
	standIn := x509.Certificate{DNSNames: []string{name}}
	namesAddress := name == host && net.ParseIP(host) != nil
	if standIn.VerifyHostname(host) != nil && !namesAddress {
		return err
	}
	c.warn(warnCommonName)
	return nil
}

// config returns the configuration for a server at host. Its errors of verification are bare, because handshake
// explains them.
func (c ClientTLS) config(host string) (*tls.Config, error) {
	// A zone is not part of the address that a certificate names.
	host, _, _ = strings.Cut(host, "%")
	c.ServerName = cmp.Or(c.ServerName, host)
	config := &tls.Config{
		ServerName: c.ServerName, CipherSuites: cipherSuites(),
		// TLS 1.2: what the Python fence_zvmip asks for, and z/VM 6.4 has.
		MinVersion: tls.VersionTLS12,
		// VerifyConnection takes the place of the check that this turns off.
		InsecureSkipVerify: true,
	}
	if c.Insecure {
		return config, nil
	}
	var roots *x509.CertPool // nil means those of the system
	if c.CAFile != "" {
		text, err := readPEM(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCAFile, err)
		}
		roots, err = pemfile.Pool(text)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrCAFile, c.CAFile, err)
		}
	}
	config.VerifyConnection = func(state tls.ConnectionState) error { return c.verify(state, roots) }
	return config, nil
}

// Config returns the configuration for a server at host, for a connection that no Dialer makes, such as a tunnel.
// Unlike config, it adds the explanation to an error of verification itself.
func (c ClientTLS) Config(host string) (*tls.Config, error) {
	config, err := c.config(host)
	if err != nil || config.VerifyConnection == nil {
		return config, err
	}
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verify(state); err != nil {
			return explainTLS(err)
		}
		return nil
	}
	return config, nil
}

// handshake makes a TLS connection of conn, which it owns.
func handshake(ctx context.Context, conn net.Conn, config *tls.Config, trust ClientTLS, e Endpoint) (net.Conn, error) {
	c := tls.Client(conn, config)
	if err := c.HandshakeContext(ctx); err != nil {
		conn.Close()
		if ctx.Err() != nil {
			return nil, fmt.Errorf("connect to %s: %w: %w", e.address(), ErrSilentServer, ctx.Err())
		}
		return nil, fmt.Errorf("connect to %s: %w", e.address(), explainTLS(err))
	}
	// Of the suites that are offered, Go lists only those with RSA key exchange as insecure.
	state := c.ConnectionState()
	isChosen := func(s *tls.CipherSuite) bool { return s.ID == state.CipherSuite }
	if state.Version == tls.VersionTLS12 && slices.ContainsFunc(tls.InsecureCipherSuites(), isChosen) {
		trust.warn(warnNoForwardSecrecy)
	}
	return c, nil
}

// explainTLS wraps the error of a handshake in the one of this package that tells the user what to do. The specific
// faults of a certificate are tested before the general ones, which would match too.
func explainTLS(err error) error {
	var (
		header    tls.RecordHeaderError
		authority x509.UnknownAuthorityError
		host      x509.HostnameError
		invalid   x509.CertificateInvalidError
		weak      x509.InsecureAlgorithmError
		why       error
	)
	switch {
	case errors.As(err, &header):
		why = ErrPlainServer
	case errors.As(err, &host):
		return fmt.Errorf("%w: %s", ErrWrongHost, certificateNames(host.Certificate))
	case errors.As(err, &weak), strings.Contains(err.Error(), "insecure algorithm"):
		why = ErrWeakSignature // inside an UnknownAuthorityError it is only text
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		why = ErrExpired
	case errors.As(err, &authority), errors.As(err, &invalid):
		why = ErrUntrusted
	case strings.Contains(err.Error(), "protocol version not supported"),
		strings.Contains(err.Error(), "unsupported protocol version"):
		// The server's alert, or its choice of a version that was not
		// offered. Package crypto/tls has no exported value for either.
		why = ErrTLSVersion
	case strings.Contains(err.Error(), "handshake failure") && fips140.Enabled():
		why = ErrFIPSCipherSuite
	case strings.Contains(err.Error(), "handshake failure"):
		why = ErrCipherSuite // the alert has no exported value
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		why = ErrNoHandshake
	default:
		return fmt.Errorf("TLS handshake: %w", err)
	}
	return fmt.Errorf("%w (%w)", why, err)
}

// certificateNames lists the names of hosts in a certificate.
func certificateNames(cert *x509.Certificate) string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 && cert.Subject.CommonName != "" {
		names = append(names, cert.Subject.CommonName)
	}
	if len(names) == 0 {
		return "it has none"
	}
	return strings.Join(names, ", ")
}

// ServerTLS says which certificate a listener shows.
type ServerTLS struct {
	// CertFile and KeyFile are PEM files; without them a certificate is made
	// that signs only itself and lives as long as the process.
	CertFile, KeyFile string
	// Names are the host names and addresses of a certificate that is made.
	// None means those of this machine: localhost, the loopback addresses,
	// the host name, and Host of the endpoint.
	Names []string
	// NotBefore and NotAfter are the validity of a certificate that is made. Zero means an hour ago and ten years from
	// now. Tests set them to get a server that clients must refuse.
	NotBefore, NotAfter time.Time
	// MaxVersion is the highest version of TLS, for testing clients. 0 means no limit. A version below 1.2 also lowers
	// the minimum.
	MaxVersion uint16
}

func (s ServerTLS) load() (tls.Certificate, error) {
	cert, certErr := readPEM(s.CertFile)
	key, keyErr := readPEM(s.KeyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return pemfile.KeyPair(cert, key)
}

// Config returns the configuration for Listen at e, and the certificate in PEM
// form, which a client gives as its CAFile.
func (s ServerTLS) Config(e Endpoint) (config *tls.Config, certificate []byte, err error) {
	config = &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: s.MaxVersion}
	if s.MaxVersion != 0 {
		config.MinVersion = min(config.MinVersion, s.MaxVersion)
	}
	if s.CertFile != "" || s.KeyFile != "" {
		pair, err := s.load()
		if err != nil {
			return nil, nil, fmt.Errorf("load certificate %s with key %s: %w", s.CertFile, s.KeyFile, err)
		}
		config.Certificates = []tls.Certificate{pair}
		return config, encodeChain(pair.Certificate), nil
	}
	names := s.Names
	if len(names) == 0 {
		names = machineNames(e.Host)
	}
	pair, err := selfSigned(names, s.NotBefore, s.NotAfter)
	if err != nil {
		return nil, nil, fmt.Errorf("create a certificate for %q: %w", names, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, encodeChain(pair.Certificate), nil
}

// machineNames are the names that clients may use for a listener at host.
func machineNames(host string) []string {
	names := []string{"localhost", "127.0.0.1", "::1"}
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	wildcard := host == "" || net.ParseIP(host).IsUnspecified()
	if !wildcard && !slices.Contains(names, host) {
		names = append(names, host)
	}
	return names
}

// selfSigned makes a key and a certificate for the names. It is not an authority:
// whoever trusts it must not thereby trust what its key signs.
func selfSigned(names []string, from, to time.Time) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	const serialBits = 120 // A collision is out of the question, and RFC 5280 allows 20 bytes.
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), serialBits))
	if err != nil {
		return tls.Certificate{}, err
	}
	if from.IsZero() {
		from = time.Now().Add(-time.Hour)
	}
	if to.IsZero() {
		to = time.Now().AddDate(10, 0, 0)
	}
	template := x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: names[0], Organization: []string{"haobox"}},
		NotBefore:    from, NotAfter: to,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, n)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// encodeChain returns certificates in PEM form.
func encodeChain(chain [][]byte) []byte {
	var out bytes.Buffer
	for _, der := range chain {
		_ = pem.Encode(&out, &pem.Block{Type: "CERTIFICATE", Bytes: der}) // A buffer takes every write.
	}
	return out.Bytes()
}

func readPEM(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return sizelimit.Certificates.ReadFile(f, name)
}
