// This file has "haobox fence trust".

package haobox

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/applets/haobox/fencedevice"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/sizelimit"
)

func (d *deviceCommands) trustCommand() *cli.Command {
	return &cli.Command{
		Name: "trust", Usage: "trust the new certificate of a fence device on all nodes", ArgsUsage: "DEVICE",
		Description: "Example: haobox fence trust fence --certificate next.pem\n\nRun this before the server " +
			"switches to its new certificate, so that fencing keeps working. If it has already switched, " +
			"omit --certificate: the command connects, and asks you to confirm the fingerprint.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "certificate", Usage: "trust the server certificate in this `FILE`"},
			&cli.StringSliceFlag{Name: "fingerprint", Usage: "trust the certificate with this `SHA256` fingerprint"},
			&cli.BoolFlag{Name: "force", Usage: "make the change even if the device does not respond"},
			dryRunFlag(), jsonFlag(),
		},
		Action: action(1, 1, d.trust),
	}
}

func (d *deviceCommands) trust(c *cli.Context) (err error) {
	in := fencedevice.DeviceTrust{
		DeviceName: deviceName(c), File: c.String("certificate"), Fingerprints: c.StringSlice("fingerprint"),
		ChangeOptions: changeOptions(c),
	}
	if c.IsSet("certificate") {
		if in.Certificate, err = platform.ReadFileAtMost(host.NewFS(""), in.File, sizelimit.Certificates); err != nil {
			return err
		}
	}
	// Each call reports at most one server whose certificate is not trusted. The person confirms its fingerprint, and
	// the next call includes it. A fingerprint that is reported although it was included ends the loop.
	for { // The device may have several servers.
		out, err := call(c, d.connection, fencedevice.Trust, in)
		if out.Untrusted == nil || slices.Contains(in.Fingerprints, out.Untrusted.Fingerprint) {
			return d.report(c, out, err)
		}
		err = d.trustCredential(c, driver.Credential{
			Host: out.Untrusted.Host, Kind: "certificate", Fingerprint: out.Untrusted.Fingerprint,
			Alternative: "--certificate FILE", Question: "Is this the server's new certificate?",
		})
		if err != nil {
			return err
		}
		in.Fingerprints = append(in.Fingerprints, out.Untrusted.Fingerprint)
	}
}

// trustCredential has the person confirm a certificate or a host key that nothing on this machine vouches for. With
// --fingerprint it compares instead of asking. It returns nil if x is trusted. No answer counts as "no".
func (t terminal) trustCredential(c *cli.Context, x driver.Credential) error {
	if c.IsSet("fingerprint") {
		if slices.ContainsFunc(c.StringSlice("fingerprint"), x.Has) {
			return nil
		}
		return fmt.Errorf("the %s of %s has a different fingerprint, %s: ask its administrator which is right",
			x.Kind, x.Host, x.Fingerprint)
	}
	answer, err := t.prompter.Line(c.Context, t.env, fmt.Sprintf(
		"This machine does not know the %s of %s. Its SHA-256 fingerprint is\n  %s\n%s [y/N] ",
		x.Kind, x.Host, x.Fingerprint, x.Question))
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return err
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return fmt.Errorf("the %s of %s is not trusted, and no password was sent: answer 'y', "+
			"or use --fingerprint SHA256 or %s", x.Kind, x.Host, x.Alternative)
	}
	return nil
}
