// This file describes z/VM's fence agents to "haobox init", "haobox join" and the web console luci, and makes the
// first connection to z/VM. SMAPI is z/VM's management API. An SSI cluster is several z/VM systems between which a
// guest can move.

package zvmdriver

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"strings"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// smapiPort is the default of fence_zvmip(8).
	smapiPort = 44444
	// reachLimit bounds the first connection to z/VM, as login_timeout of fence_zvmip(8) does.
	reachLimit = 5 * time.Second
)

// Agents implements [driver.Driver]. The forms are those of luci, with the labels of figures 12 and 17 in the manual
// of the High Availability Option.
func (Driver) Agents() []driver.Agent {
	instance := []driver.Field{{Option: "port", Label: "Guest Name", Required: true, Help: "The node's z/VM user ID."}}
	return []driver.Agent{{
		Name: zvm.IP, Options: zvm.Options(zvm.IP), Title: "IBM z/VM over TCP/IP", InstanceForm: instance,
		DeviceForm: []driver.Field{
			{Option: "ipaddr", Label: "SMAPI Host", Required: true},
			{Option: "login", Label: "SMAPI User", Required: true, Help: "As in VSMWORK1 AUTHLIST."},
			{Option: "passwd", Label: "SMAPI Password",
				Help: "Or " + secrets.Prefix + "NAME, which keeps it out of cluster.conf."},
		},
		Setup: &driver.Setup{Synopsis: "--zvm HOST --user USER", Prepare: prepareAccess, Flags: []driver.Flag{
			{Name: "zvm", Option: "ip",
				Usage: "z/VM's SMAPI server, as `HOST[:PORT]`; for SSI, list all members, separated by commas"},
			{Name: "user", Option: "username", Required: true, Usage: "the z/VM `USER` that may log the guests off"},
			{Name: "all-systems", Option: "all_systems", Switch: true,
				Usage: "declare that --zvm names every z/VM system on which the guests can run"},
			{Name: "no-tls", Option: "disable_ssl", Switch: true, Excludes: []string{"ca", "fingerprint"},
				Usage: "send the password to z/VM unencrypted"},
			{Name: "ca", Option: "ssl_ca", Usage: "verify z/VM's certificate with the CA certificates in `FILE`"},
		}},
	}, {
		Name: zvm.IUCV, Options: zvm.Options(zvm.IUCV), Title: "IBM z/VM – SMAPI over IUCV", InstanceForm: instance,
		DeviceForm: []driver.Field{{Option: "ipaddr", Label: "SMAPI Server Virtual Machine", Required: true}},
	}}
}

// Identify asks the first system of a device whether a guest with this machine's user ID is logged on there.
func (Driver) Identify(ctx context.Context, env platform.Env, device config.FenceOptions) (machineid.Reply, error) {
	guest := machineid.Read(env.FS).ZVMGuest()
	if path.Base(device.Get("agent")) != zvm.IP || guest == "" {
		return machineid.Reply{}, nil
	}
	clients, _, err := (&zvm.Agent{Name: zvm.IP, Dial: zvm.Dial}).Clients(ctx, env, device.Input())
	if err != nil {
		return machineid.Reply{}, err
	}
	power, err := clients[0].ImageStatus(ctx, guest) // Clients fails for a device without an address.
	if power == smapi.PowerOn {
		return machineid.Reply{Name: guest}, nil
	}
	return machineid.Reply{Absent: err == nil}, err
}

// prepareAccess connects to each z/VM system, and collects the certificates that the nodes must trust in addition to
// those of the operating system.
func prepareAccess(ctx context.Context, env platform.Env, r driver.Request) (a driver.Access, err error) {
	var trusted []byte
	if file := r.Options.Get("ssl_ca"); file != "" {
		trusted, err = platform.ReadFileAtMost(env.FS, file, sizelimit.Certificates)
		if err != nil {
			return a, fmt.Errorf("read the certificates of --ca: %w", err)
		}
		trusted = pemfile.Text(trusted)
	}
	for host := range strings.SplitSeq(r.Options.Get("ip"), ",") {
		r.Progress("connecting to z/VM at %s", host)
		confirmed, err := reachSystem(ctx, env, r, host)
		if err != nil {
			return a, err
		}
		trusted = append(trusted, confirmed...)
	}
	if trusted == nil {
		return driver.Access{Options: r.Options}, nil
	}
	return driver.Access{Options: r.Options.With("ssl_ca", config.FenceCAFile),
		Files: map[string][]byte{config.FenceCAFile: trusted}}, nil
}

// reachSystem connects to one system. It returns its certificate if the person had to confirm that.
func reachSystem(ctx context.Context, env platform.Env, r driver.Request, host string) (confirmed []byte, err error) {
	endpoint := endpointOfHost(host, r.Options)
	check := transport.ClientTLS{Insecure: r.Options.Get("ssl_insecure") != ""}
	if file := r.Options.Get("ssl_ca"); file != "" {
		check.CAFile = env.FS.Path(file)
	}
	_, err = certificateOf(ctx, endpoint, check)
	if errors.Is(err, transport.ErrUntrusted) && check.CAFile == "" {
		// No known CA has signed the certificate. Fetch it unverified, and ask the person, whose refusal is an error.
		// Nothing is sent on this connection.
		var der []byte
		der, err = certificateOf(ctx, endpoint, transport.ClientTLS{Insecure: true})
		if err == nil {
			certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
			return certificate, r.Trust(driver.Credential{
				Host: host, Kind: "certificate", Fingerprint: transport.Fingerprint(sha256.Sum256(der)).String(),
				Alternative: "--ca FILE",
				Question:    "Is this your z/VM's certificate?",
			})
		}
	}
	switch {
	case errors.Is(err, transport.ErrNoHandshake): // A busy server with TLS may do that too.
		return nil, fmt.Errorf("%s closed the connection during the TLS handshake: try again, "+
			"and check that --zvm HOST:PORT names its TLS port", host)
	case errors.Is(err, transport.ErrPlainServer): // Only an answer that is not TLS justifies this advice.
		also := "; unless the user may call SSI_Query, also add --all-systems, with all SSI members in --zvm"
		if r.Options.Get(zvm.AllSystems) != "" {
			also = ""
		}
		return nil, fmt.Errorf("%s does not speak TLS: give its TLS port as --zvm HOST:PORT, "+
			"or use --no-tls to send the password unencrypted%s", host, also)
	case errors.As(err, new(*net.DNSError)):
		return nil, fmt.Errorf("cannot resolve %s: check --zvm HOST[:PORT] and DNS", host)
	case err != nil:
		return nil, fmt.Errorf("reach the SMAPI server of z/VM: %w; check --zvm HOST[:PORT]", err)
	}
	return nil, nil
}

// endpointOfHost writes a host as package transport takes it.
func endpointOfHost(host string, options config.FenceOptions) string {
	scheme := "tls:"
	// A value that is not a boolean leaves TLS on.
	if plain, _ := agentproto.ParseBool(options.Get("disable_ssl")); plain {
		scheme = "tcp:"
	}
	if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
		return scheme + "[" + host + "]"
	}
	if port := options.Get("ipport"); port != "" && !strings.Contains(host, ":") {
		return scheme + host + ":" + port
	}
	return scheme + host
}

// certificateOf connects to an endpoint, sends nothing, and returns the server's certificate if it has TLS.
func certificateOf(ctx context.Context, endpoint string, check transport.ClientTLS) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	dialer, err := transport.NewDialer(endpoint, transport.Defaults{Port: smapiPort}, check)
	if err != nil {
		return nil, err
	}
	conn, err := dialer.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if c, ok := conn.(*tls.Conn); ok {
		// Dial has completed the handshake, so the server's own certificate is there, and comes first.
		return c.ConnectionState().PeerCertificates[0].Raw, nil
	}
	return nil, nil
}
