// This file has the work of "haobox fence trust", which pins the new certificate of a fence device.

package fencedevice

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/transport"
)

// ErrNothingToTrust means that all servers of a device have a certificate that is trusted already.
var ErrNothingToTrust = errors.New("its certificates are already trusted")

// TrustSpec returns the change by which a device trusts more certificates. Those that it trusts now stay trusted.
func TrustSpec(conf *config.Config, name string, more []transport.Fingerprint) (*Spec, error) {
	device, err := Find(conf, name)
	if err != nil {
		return nil, err
	}
	all, err := transport.ParseFingerprints(config.FenceOptions(device.Args).Get(config.PinnedOption))
	if err != nil {
		return nil, fmt.Errorf("read %s of %s: %w", config.PinnedOption, name, err)
	}
	var words []string
	for _, f := range slices.Concat(all, more) {
		if word := fmt.Sprintf("%X", f[:]); !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return &Spec{Name: name, Options: []config.Arg{{Name: config.PinnedOption, Value: strings.Join(words, ",")}}}, nil
}

// CheckCanPin returns why a device cannot be told to trust a certificate, or nil.
func CheckCanPin(conf *config.Config, name string) error {
	device, err := Find(conf, name)
	if err != nil {
		return err
	}
	_, agent := hypervisor.Find(device.Agent) // An agent that has no driver gives no options.
	for _, o := range agent.Options {
		if o.Name == config.PinnedOption && !o.Ignored {
			return nil
		}
	}
	return fmt.Errorf("the agent %s cannot pin a certificate; change its CA file on all nodes", device.Agent)
}

// Successor parses a certificate that is going to replace the current one of a server. It takes the first one of a
// file in PEM or DER form. It refuses one that has expired, but accepts one that is not valid yet.
func Successor(text []byte, now time.Time) (*x509.Certificate, error) {
	all, err := pemfile.Certificates(text)
	if err != nil {
		return nil, err
	}
	c := all[0]
	if now.After(c.NotAfter) {
		return nil, fmt.Errorf("its certificate expired on %s", c.NotAfter.UTC().Format(time.DateOnly))
	}
	return c, nil
}

// CheckNames returns an error unless a certificate names one of the hosts of a device. If no node uses the device with
// an address, there is nothing to compare, and it returns nil.
func CheckNames(conf *config.Config, name string, c *x509.Certificate) error {
	var hosts []string
	for _, n := range conf.Nodes {
		for _, d := range n.Devices() {
			if d.Name == name {
				hosts = append(hosts, strings.Fields(strings.ReplaceAll(conf.FenceOptions(d).Get("ip"), ",", " "))...)
			}
		}
	}
	named := func(address string) bool {
		const anyPort = 1 // Only the host is used.
		e, err := transport.Parse("tls:"+address, transport.Defaults{Port: anyPort})
		return err == nil && transport.NamesHost(c, e.Host)
	}
	if hosts == nil || slices.ContainsFunc(hosts, named) {
		return nil
	}
	slices.Sort(hosts)
	return fmt.Errorf("its certificate %q is not for %s; give the server's own certificate", c.Subject.String(),
		strings.Join(slices.Compact(hosts), " or "))
}

// Untrusted connects to the servers of a device, without sending a password, and compares their certificates with the
// fingerprints that the user has confirmed. A certificate is "new" if the device does not trust it yet.
//   - If a new certificate is not confirmed, it returns that certificate and an error.
//   - If there are new certificates, and all are confirmed, it returns nil and nil.
//   - If none is new, the error names a server that is unreachable or has an expired certificate, or else is
//     ErrNothingToTrust.
//
// The device must have passed CheckCanPin. Only the drivers that can pin report the fingerprint of a certificate.
func Untrusted(
	ctx context.Context, env platform.Env, conf *config.Config, name string, confirmed []transport.Fingerprint,
) (*Certificate, error) {
	found := hypervisor.Drivers().Inspect(ctx, env, conf, name)
	if len(found) == 0 {
		return nil, fmt.Errorf("%s verifies no certificate, or no node uses it", name)
	}
	whyNothingNew, anyNew := ErrNothingToTrust, false
	for _, c := range found {
		// Fault says why the device does not trust the certificate. Such a certificate was presented, so it has a
		// fingerprint, and sums has exactly one entry.
		sums, _ := transport.ParseFingerprints(c.Fingerprint)
		switch {
		case c.Expires.IsZero(): // The server has presented no certificate.
			whyNothingNew = fmt.Errorf(`%s could not be reached; "haobox fence check" says why`, c.Address)
		case env.Clock.Now().After(c.Expires):
			whyNothingNew = fmt.Errorf("the certificate of %s has expired; give that server a new one first",
				c.Address)
		case c.Fault != "" && !slices.Contains(confirmed, sums[0]):
			return &Certificate{Host: c.Address, Fingerprint: c.Fingerprint},
				fmt.Errorf("the certificate of %s is not trusted; its fingerprint is %s", c.Address, c.Fingerprint)
		case c.Fault != "":
			anyNew = true
		}
	}
	if anyNew {
		return nil, nil
	}
	return nil, whyNothingNew
}
