// This file decides how the nodes verify the TLS certificate of a new node's fence device, such as a second z/VM
// system: either with a certificate authority, or by pinning the fingerprint that a person has confirmed.

package setup

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Trust is what a person says about certificates that the cluster does not know.
type Trust struct {
	// CAFile has certificates that verify them. With it, Confirm is not called.
	CAFile string
	// Confirm returns nil if the person knows a certificate as that of its host. It is nil if nobody can be asked.
	Confirm func(driver.Credential) error
}

// SettleTrust looks at the certificates of the fence devices of the new node e, without sending a password. The
// configuration in f must already have that node. For each device that the cluster does not trust, it puts the option
// that establishes trust into e.Trust, and with a CAFile it also sets e.CA. The caller must then add the node again.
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
		// These are the servers of d that are not known to be trusted. Expires is zero for one that was not reached.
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
	text, err := platform.ReadFileAtMost(m.Env.FS, file, sizelimit.Certificates)
	if err == nil {
		text, err = MissingCertificates(nil, text) // This keeps only the certificates.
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

// MissingCertificates returns what must be appended to existing, a [pemfile.Text], so that it has all certificates of
// the file more. It leaves out everything else in more, which may also have a private key. It fails if more has no
// certificate.
func MissingCertificates(existing, more []byte) (missing []byte, err error) {
	all, err := pemfile.Certificates(more)
	for _, c := range all {
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
		if !bytes.Contains(existing, text) {
			missing = append(missing, text...)
		}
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
	existing := pemfile.Text(f.Certificates[config.FenceCAFile])
	missing, err := MissingCertificates(existing, e.CA)
	f.Certificates[config.FenceCAFile] = slices.Concat(existing, missing)
	return missing, err
}
