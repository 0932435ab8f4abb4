// This file settles how the nodes know the fence device of a new node, such as a second z/VM system.

package setup

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/hypervisor/driver"
)

// Trust is what a person says about certificates that the cluster does not know.
type Trust struct {
	// CAFile has certificates that verify them. With it, Confirm is not called.
	CAFile string
	// Confirm returns nil if the person knows a certificate as that of its host. It is nil if nobody can be asked.
	Confirm func(driver.Credential) error
}

// SettleTrust connects to the servers of the fence devices of e, which f has as a node, and sends no password. If the
// cluster does not trust one, it sets e.Trust and e.CA, and the caller must add the node again.
func (m Machine) SettleTrust(ctx context.Context, f Files, t Trust, e *Entry) error {
	conf, remove, err := f.stage()
	if err != nil {
		return err
	}
	defer remove()
	conf.Nodes = []config.Node{*conf.Node(e.Name)} // Only the devices of the new node are to be inspected.
	found := hypervisor.Drivers().Inspect(ctx, m.Env, conf, "")
	e.Trust = map[string][]config.Arg{}
	for _, d := range conf.Nodes[0].Devices() {
		servers := slices.DeleteFunc(slices.Clone(found), func(c guestwatch.Certificate) bool {
			trusted := c.Fault == "" && !c.Expires.IsZero()
			return c.Device != d.Name || trusted
		})
		if len(servers) == 0 {
			continue
		}
		option := config.Arg{Name: "ssl_ca", Value: config.FenceCAFile}
		if t.CAFile != "" {
			e.CA, err = m.readCA(t.CAFile)
		} else {
			option, err = m.pin(conf.FenceOptions(d), servers, t)
		}
		if err != nil {
			return err
		}
		if option.Value != "" {
			// AddNode names a node's own copy of a device DEVICE-NODE. The key of e.Trust is that of the original.
			e.Trust[strings.TrimSuffix(d.Name, "-"+e.Name)] = []config.Arg{option}
		}
	}
	if t.CAFile != "" && e.CA == nil {
		m.Sayf("--ca is not needed: the cluster already trusts the fence devices of %s", e.Name)
	}
	return nil
}

func (m Machine) readCA(file string) ([]byte, error) {
	text, err := m.Env.FS.ReadFile(file)
	if err == nil {
		text, err = MissingCertificates(nil, text)
	}
	if err != nil {
		return nil, fmt.Errorf("read the certificates of --ca: %w", err)
	}
	return text, nil
}

// pin asks the person about the certificate of each server. It returns the option that lists the fingerprints which
// the device trusts, with the confirmed ones added. Its value is "" if no server has shown a certificate that could be
// added. The test of the device then says what is wrong.
func (m Machine) pin(device config.FenceOptions, servers []guestwatch.Certificate, t Trust) (config.Arg, error) {
	option := config.Arg{Name: config.PinnedOption}
	pinned := strings.FieldsFunc(device.Get(option.Name), func(r rune) bool { return r == ',' })
	for _, c := range servers {
		word := strings.ReplaceAll(c.Fingerprint, ":", "")
		pinnable := c.CanPin && !m.Env.Clock.Now().After(c.Expires)
		if !pinnable || slices.Contains(pinned, word) {
			continue
		}
		if t.Confirm == nil {
			return option, fmt.Errorf("the certificate of %s is not trusted, and no password was sent: "+
				"if its fingerprint is right, add the fence option %s=%s", c.Address, option.Name, word)
		}
		err := t.Confirm(driver.Credential{
			Host: c.Address, Kind: "certificate", Fingerprint: c.Fingerprint,
			Alternative: "--ca FILE", Question: "Is this the certificate of this machine's fence device?",
		})
		if err != nil {
			return option, err
		}
		pinned = append(pinned, word)
		option.Value = strings.Join(pinned, ",")
	}
	return option, nil
}

// MissingCertificates returns what must be appended to the PEM file has, so that it has the certificates of more. It
// leaves out everything else, because such a file may also have a private key.
func MissingCertificates(has, more []byte) (missing []byte, err error) {
	err = errors.New("there is no certificate in PEM form")
	for block, rest := pem.Decode(more); block != nil; block, rest = pem.Decode(rest) {
		if _, invalid := x509.ParseCertificate(block.Bytes); invalid != nil {
			continue
		}
		err = nil
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})
		if !bytes.Contains(has, text) {
			missing = append(missing, text...)
		}
	}
	lacksNewline := len(has) > 0 && !bytes.HasSuffix(has, []byte("\n"))
	if missing != nil && lacksNewline {
		missing = append([]byte("\n"), missing...)
	}
	return missing, err
}

// AddCA appends the certificates of e to those of f, and returns what it has appended.
func (f *Files) AddCA(e Entry) ([]byte, error) {
	if e.CA == nil {
		return nil, nil
	}
	if f.Certificates == nil {
		f.Certificates = map[string][]byte{}
	}
	has := f.Certificates[config.FenceCAFile]
	missing, err := MissingCertificates(has, e.CA)
	f.Certificates[config.FenceCAFile] = slices.Concat(has, missing)
	return missing, err
}
