// This file has "haobox fence trust".

package haobox

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/fencedevice"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/hypervisor/driver"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform/transport"
)

func (d *deviceCommands) trustCommand() *cli.Command {
	return &cli.Command{
		Name: "trust", Usage: "trust the new certificate of a fence device on all nodes", ArgsUsage: "DEVICE",
		Description: "Example: haobox fence trust fence --certificate next.pem\n\n" +
			"Run that before the server gets its new certificate, and fencing works throughout. If the server\n" +
			"has it already, leave the file out: the command connects, and asks you to confirm the fingerprint.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "certificate", Usage: "trust the server certificate in this `FILE`"},
			&cli.StringSliceFlag{Name: "fingerprint", Usage: "trust the certificate that has this `SHA256`"},
			&cli.BoolFlag{Name: "force", Usage: "change the device although it does not answer"},
			checkFlag(), jsonFlag(),
		},
		Action: d.onCluster(1, 1, d.trust),
	}
}

func (d *deviceCommands) trust(c *cli.Context, cluster operate.Cluster) error {
	if c.IsSet("certificate") && c.IsSet("fingerprint") {
		return usage(c, "give either --certificate or --fingerprint")
	}
	given, err := transport.ParseFingerprints(strings.Join(c.StringSlice("fingerprint"), ","))
	if err == nil && c.IsSet("fingerprint") && len(given) == 0 {
		err = errors.New("it is empty")
	}
	if err != nil {
		return usage(c, "--fingerprint: %v", err)
	}
	doc, err := cluster.Config(c.Context)
	if err != nil {
		return err
	}
	conf, name := config.Decode(doc), c.Args().First()
	more, err := d.newCertificates(c, conf, name)
	switch trusted := errors.Is(err, fencedevice.ErrNothingToTrust); {
	case trusted && len(given) == 0:
		return d.result(c, api.Change{Version: conf.Version}, "No change: the servers of "+name+" are trusted. "+
			"To trust the next certificate, give --certificate FILE.\n")
	case trusted:
		d.progress("The servers of " + name + " are trusted, so the fingerprint counts as that of the next " +
			"certificate.\nOnly --certificate FILE would also check its name and its dates.")
	case err != nil:
		return err
	}
	spec, err := fencedevice.TrustSpec(conf, name, slices.Concat(more, given))
	if err != nil {
		return err
	}
	change, err := d.operator(c, cluster).Set(c.Context, spec)
	if err != nil {
		return err
	}
	return d.report(c, cluster, change)
}

// newCertificates returns what the device is to trust: the certificate in the file, or those of its servers.
func (d *deviceCommands) newCertificates(
	c *cli.Context, conf *config.Config, name string,
) ([]transport.Fingerprint, error) {
	err := fencedevice.CheckCanPin(conf, name)
	switch {
	case err != nil:
		return nil, err
	case !c.IsSet("certificate") && d.server.cluster != nil:
		return nil, errors.New("only a node can connect to the device; with --server, give --certificate FILE")
	case !c.IsSet("certificate"):
		confirm := func(x driver.Credential) error { return d.trustCredential(c, x) }
		return fencedevice.Untrusted(c.Context, d.env, conf, name, confirm)
	}
	text, err := os.ReadFile(c.String("certificate"))
	if err != nil {
		return nil, err
	}
	next, err := fencedevice.Successor(text, d.env.Clock.Now())
	if err == nil {
		err = fencedevice.CheckNames(conf, name, next)
	}
	if err != nil {
		return nil, fmt.Errorf("trust %s: %w", c.String("certificate"), err)
	}
	d.progress(fmt.Sprintf("The certificate %q is valid from %s to %s.", next.Subject.String(),
		next.NotBefore.UTC().Format(time.DateOnly), next.NotAfter.UTC().Format(time.DateOnly)))
	return []transport.Fingerprint{transport.FingerprintOf(next)}, nil
}

// trustCredential has the person confirm a certificate or a host key that nothing on this machine vouches for.
func (t terminal) trustCredential(c *cli.Context, x driver.Credential) error {
	if c.IsSet("fingerprint") {
		if slices.ContainsFunc(c.StringSlice("fingerprint"), x.Has) {
			return nil
		}
		return fmt.Errorf("the %s of %s has another fingerprint, %s: ask its administrator which is right",
			x.Kind, x.Host, x.Fingerprint)
	}
	answer, err := t.prompter.Line(c.Context, t.env, fmt.Sprintf(
		"This machine does not know the %s of %s. Its SHA-256 fingerprint is\n  %s\n%s [y/N] ",
		x.Kind, x.Host, x.Fingerprint, x.Question))
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return err
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return fmt.Errorf("the %s of %s is not trusted, and no password was sent: "+
			"answer 'y', or give --fingerprint SHA256 or %s", x.Kind, x.Host, x.Alternative)
	}
	return nil
}
