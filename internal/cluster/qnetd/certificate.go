// Package qnetd prepares a node for corosync-qnetd, the server behind the quorum device on the network. It gets the
// cluster's certificate, puts that into the NSS database of corosync-qdevice, and tries the connection.
package qnetd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// Certificate is what all nodes of a cluster show to corosync-qnetd, and what they know it by.
type Certificate struct {
	ca, cluster *x509.Certificate
	key         *ecdsa.PrivateKey
}

// Request is a certificate that corosync-qnetd's machine has yet to sign. Its key stays in this process.
type Request struct {
	cluster string
	der     []byte
	key     *ecdsa.PrivateKey
}

// NewRequest makes a key for a cluster. corosync-qnetd compares the certificate's name with that of the cluster.
func NewRequest(cluster string) (*Request, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader,
		&x509.CertificateRequest{Subject: pkix.Name{CommonName: cluster}}, key)
	return &Request{cluster, der, key}, err
}

// answerPrefix begins the line with which signScript answers.
const answerPrefix = "qnetd:"

// signScript runs as root on corosync-qnetd's machine. It gets the cluster's name, the request in base64, and "new" if
// the cluster cannot be a client of it yet. It is one line, so that a person can paste it. Its steps are:
//
//  1. It sends all output to stderr, and keeps stdout as descriptor 3 for the answer.
//  2. It makes the CA if there is none, and starts the server. Red Hat's package does neither.
//  3. With "new", it fails if a cluster of that name is connected already.
//  4. It signs the request.
//  5. It prints answerPrefix, the CA's certificate, a colon, and the cluster's certificate, both in base64.
const signScript = `set -e; PATH=$PATH:/usr/sbin:/sbin; db=/etc/corosync/qnetd/nssdb; exec 3>&1 >&2; ` +
	`command -v corosync-qnetd-certutil >/dev/null || { echo "install the package corosync-qnetd"; exit 1; }; ` +
	`[ -e $db/qnetd-cacert.crt ] || corosync-qnetd-certutil -i >/dev/null; ` +
	`systemctl -q enable --now corosync-qnetd || :; ` +
	`if [ "$3" = new ] && corosync-qnetd-tool -l -c "$1" | grep -q "Node ID"; then ` +
	`echo "another cluster with the name $1 uses this corosync-qnetd"; exit 1; fi; ` +
	`request=$(mktemp); trap "rm -f $request" EXIT; echo "$2" | base64 -d >$request; ` +
	`corosync-qnetd-certutil -s -c $request -n "$1" >/dev/null; ` +
	`echo "` + answerPrefix + `$(certutil -L -d $db -n "QNet CA" -r | base64 -w0)` +
	`:$(base64 -w0 "$db/cluster-$1.crt")" >&3`

// Command returns a line for the shell of root on corosync-qnetd's machine, which prints the argument of Accept. It
// has no secret. With first, it fails if a cluster of that name is connected already.
func (r *Request) Command(first bool) string {
	line := fmt.Sprintf("sh -c %s sh %s %s",
		shell.Quote(signScript), shell.Quote(r.cluster), base64.StdEncoding.EncodeToString(r.der))
	if first {
		line += " new"
	}
	return line
}

// Accept returns the certificate in what Command has printed.
func (r *Request) Accept(output string) (*Certificate, error) {
	_, line, _ := strings.Cut(output, answerPrefix)
	line, _, _ = strings.Cut(line, "\n")
	ca, cluster, found := strings.Cut(strings.TrimSpace(line), ":")
	if !found {
		return nil, fmt.Errorf("the answer has no line that begins with %q", answerPrefix)
	}
	return newCertificate(ca, cluster, r.key)
}

func newCertificate(ca, cluster string, key *ecdsa.PrivateKey) (*Certificate, error) {
	var parsed [2]*x509.Certificate
	for i, text := range []string{ca, cluster} {
		der, err := base64.StdEncoding.DecodeString(text)
		if err == nil {
			parsed[i], err = x509.ParseCertificate(der)
		}
		if err != nil {
			return nil, fmt.Errorf("read the certificate: %w", err)
		}
	}
	c := &Certificate{ca: parsed[0], cluster: parsed[1], key: key}
	if !key.PublicKey.Equal(c.cluster.PublicKey) {
		return nil, errors.New("the certificate belongs to another key")
	}
	err := c.cluster.CheckSignatureFrom(c.ca)
	if err != nil {
		return nil, fmt.Errorf("the certificate is not signed by the CA that came with it: %w", err)
	}
	return c, nil
}

// Name returns the value for config.Qdevice.Certificate. Each certificate has another one, so a new one replaces the
// old one only through a change of cluster.conf, which can be rolled back.
func (c *Certificate) Name() string {
	sum := sha256.Sum256(c.cluster.Raw)
	return fmt.Sprintf("qdevice-%x", sum[:4])
}

// Secrets returns the changes that store the certificate.
func (c *Certificate) Secrets() ([]secrets.Change, error) {
	key, err := x509.MarshalECPrivateKey(c.key)
	if err != nil {
		return nil, err
	}
	var changes []secrets.Change
	values := [][]byte{c.ca.Raw, c.cluster.Raw, key} // That is the order of CertificateSecrets.
	for i, name := range config.CertificateSecrets(c.Name()) {
		changes = append(changes, secrets.Change{Name: name, Value: base64.StdEncoding.EncodeToString(values[i])})
	}
	return changes, nil
}

// CertificateOf returns the name of the certificate that a configuration uses, or "".
func CertificateOf(conf *config.Config) string {
	if conf.Qdevice == nil {
		return ""
	}
	return conf.Qdevice.Certificate
}

// load reads a certificate from this node's secrets.
func load(files platform.FS, name string) (*Certificate, error) {
	const remedy = `"haobox quorum device add" creates a new one`
	var values []string
	for _, secret := range config.CertificateSecrets(name) {
		value, err := secrets.Read(files, secret)
		if err != nil {
			return nil, fmt.Errorf("this node lacks the secret %s of the certificate; %s", secret, remedy)
		}
		values = append(values, value)
	}
	caText, clusterText, keyText := values[0], values[1], values[2] // That is the order of CertificateSecrets.
	// A text that cannot be decoded gives bytes that are no key, which the next call reports.
	der, _ := base64.StdEncoding.DecodeString(keyText)
	key, err := x509.ParseECPrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("the key of the certificate %s is damaged; %s", name, remedy)
	}
	c, err := newCertificate(caText, clusterText, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; %s", name, err, remedy)
	}
	return c, nil
}
