//go:build linux

// This file has "haobox cluster luci enable" and "haobox cluster luci disable". luci is the web console, and ricci is
// its agent on each node. luci has two certificates: it shows one to ricci, and host.pem to browsers. To admit luci is
// to have the ricci of each member trust the first of these.

package lucihost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/security/clustertrust"
	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/applets/luci/lucistate"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/firewalld"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// DefaultListen is where luci listens without --listen.
	DefaultListen = ":8084"
	// Administrator is the user that Enable adds.
	Administrator = "admin"

	// firewallService is in packaging/haobox-luci.xml.
	firewallService = "haobox-luci"
	// firewallLimit bounds the questions to firewalld and the name service. Our choice.
	firewallLimit = 30 * time.Second
)

// OnNode is the luci that a node serves for its own cluster. Its methods are for root, and may be repeated.
type OnNode struct {
	clustertrust.Cluster
	// Progress gets a line for each step.
	Progress func(string)
}

// Enabled is the result of Enable.
type Enabled struct {
	Cluster string `json:"cluster"`
	URL     string `json:"url"`
	// Fingerprint is the SHA-256 of the certificate that browsers get.
	Fingerprint string `json:"fingerprint"`
	// User and Password are set only if luci had no administrator. luci cannot show the password again.
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	// Nodes are connected to luci.
	Nodes []string `json:"nodes"`
	// Left says what has not worked. luci is of use without it.
	Left []string `json:"left,omitempty"`
}

// Enable starts luci on this node and ricci on all members, now and at each boot, and adds the cluster to luci.
func (o OnNode) Enable(ctx context.Context) (out Enabled, err error) {
	out.Cluster, err = o.Name()
	if err != nil {
		return out, fmt.Errorf(`%w; run this as root on a member, or see luci(8) for any other machine`, err)
	}
	o.Progress("starting luci, now and at each boot")
	if err := clustertrust.Systemctl(ctx, o.Env, "enable", "--now", truststore.LuciUnit); err != nil {
		return out, err
	}
	dir := truststore.LuciDir(o.Env.FS)
	forRicci, err := o.certificate(dir + "/certs/" + identity.CertFile)
	if err != nil {
		return out, err
	}
	forBrowsers, err := o.certificate(dir + "/certs/host.pem")
	if err != nil {
		return out, err
	}
	out.Fingerprint = trust.ID(forBrowsers)
	o.Progress("starting ricci on all members, and having it trust this luci")
	admissions, err := o.Admit(ctx, forRicci)
	if err != nil {
		return out, err
	}
	for _, a := range admissions {
		if a.Local {
			o.publish(ctx, cmp.Or(a.Address, a.Name), &out)
		}
	}
	// This comes last, so that nothing can fail between a new password and its only display.
	err = lucistate.AsOwner(o.Env.FS, dir, func() error { return o.connect(ctx, dir, admissions, &out) })
	return out, err
}

// certificate returns the first certificate in a file.
func (o OnNode) certificate(file string) ([]byte, error) {
	text, err := platform.ReadFileAtMost(o.Env.FS, file, sizelimit.Certificates)
	if err != nil {
		return nil, fmt.Errorf("read luci's certificate: %w", err)
	}
	all, err := pemfile.Certificates(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return all[0].Raw, nil
}

// connect gives the cluster to luci, with the nodes that luci reaches, and adds an administrator if there is none.
func (o OnNode) connect(ctx context.Context, dir string, all []clustertrust.Admission, out *Enabled) error {
	server, release, err := Open(luci.Options{Env: o.Env, Dir: dir})
	if err != nil {
		return err
	}
	defer release()
	var nodes []luci.Node
	for _, a := range all {
		n := luci.Node{Name: a.Name, Host: cmp.Or(a.Address, a.Name), Port: ricci.Port, Fingerprint: a.Fingerprint}
		err := a.Err
		if err == nil {
			err = server.Probe(ctx, out.Cluster, n)
		}
		if err != nil {
			out.Left = append(out.Left, fmt.Sprintf("node %s is not connected: %v", a.Name, err))
			continue
		}
		nodes, out.Nodes = append(nodes, n), append(out.Nodes, n.Name)
	}
	if nodes == nil { // luci is of use with some nodes missing, but not with all of them.
		return errors.New(strings.Join(out.Left, "; "))
	}
	if err := server.HandOver(ctx, out.Cluster, nodes); err != nil {
		return fmt.Errorf("add the cluster to luci: %w", err)
	}
	out.Password, err = server.FirstAdministrator(Administrator)
	if out.Password != "" {
		out.User = Administrator
	}
	return err
}

// publish finds luci's address on a node, and lets browsers through firewalld there.
func (o OnNode) publish(ctx context.Context, node string, out *Enabled) {
	listen := truststore.LuciOption(o.Env.FS, "listen", DefaultListen)
	name, port, _ := net.SplitHostPort(listen) // The address is valid, because luci has just started with it.
	if name == "" || net.ParseIP(name).IsUnspecified() {
		name = node
	}
	out.URL = "https://" + net.JoinHostPort(name, port) + "/"
	if err := o.openFirewall(ctx, name, port+"/tcp"); err != nil {
		out.Left = append(out.Left, fmt.Sprintf("port %s may be closed in firewalld: %v", port, err))
	}
}

// openFirewall opens a port in the zones of the host name. The methods of c return no errors: c keeps the first one,
// and firewall.With returns it.
func (o OnNode) openFirewall(ctx context.Context, name, port string) error {
	ctx, cancel := context.WithTimeout(ctx, firewallLimit)
	defer cancel()
	return firewall.With(ctx, o.Env, func(c *firewalld.Conn) {
		for _, r := range firewall.Resolve(ctx, o.Env, name).Missing(c, []string{port}) {
			o.Progress(fmt.Sprintf("opening port %s in firewalld's zone %s", port, r.Zone))
			c.AddService(r.Zone, firewallService, []string{port})
		}
	})
}

// Disable stops luci on this node, also after a boot, and ends the members' trust in it. luci keeps its users and its
// audit log, and ricci keeps running. The report names the nodes that were not reached.
func (o OnNode) Disable(ctx context.Context) (trust.Report, error) {
	if err := clustertrust.Systemctl(ctx, o.Env, "disable", "--now", truststore.LuciUnit); err != nil {
		return trust.Report{}, err
	}
	forRicci, err := o.certificate(truststore.LuciDir(o.Env.FS) + "/certs/" + identity.CertFile)
	if errors.Is(err, fs.ErrNotExist) {
		return trust.Report{}, nil // It has never run here.
	} else if err != nil {
		return trust.Report{}, err
	}
	id := trust.ID(forRicci)
	known, err := o.List(ctx, rpc.None{})
	if err != nil {
		return trust.Report{}, err
	}
	trusted := slices.ContainsFunc(known.Trusts, func(t trust.Trust) bool { return t.ID == id })
	if !trusted && known.Missed == nil {
		return trust.Report{}, nil // All nodes have answered, and none trusts this luci.
	}
	return o.Revoke(ctx, trust.RevocationRequest{IDs: []string{id}})
}
