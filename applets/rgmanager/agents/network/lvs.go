// This file has the agent lvs, which configures IPVS, the kernel's load balancer. Clients connect to a virtual server,
// and the kernel passes each connection to one of the real servers. A real server with the weight 0 is draining: it
// keeps its connections, and gets no new ones.

package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

const (
	// ipvsTable exists when the kernel has IPVS. ipvsSettings is the folder of its settings.
	ipvsTable    = "/proc/net/ip_vs"
	ipvsSettings = "/proc/sys/net/ipv4/vs/"
	// checkTries is how often in a row a real server must fail. Our choice: one lost packet is not a failure.
	checkTries = 2
	// firstHTTPError is the lowest status that reports an error (RFC 9110, 15).
	firstHTTPError = 400
)

// LVS returns the agent for a virtual server of the kernel's load balancer. Its status check also checks the real
// servers, and sets the weight of those that fail to 0.
func LVS(m agents.Machine) *agents.Agent {
	a := lvsAgent{open: m.IPVS, checker: m.Checker}
	return &agents.Agent{
		Type: "lvs", Start: a.start, Stop: a.stop, Status: a.status, Validate: a.validate, Reload: a.reload,
		Recover: a.start,
		// The kernel answers at once, and the checks and modprobe have limits.
		InProcess: agents.Always,
	}
}

type lvsAgent struct {
	open    func() (agents.IPVS, error)
	checker agents.ServerChecker
}

// hasIPVS reports whether the kernel has IPVS now.
func hasIPVS(c *agents.Call) (bool, error) {
	_, err := c.Env.FS.Stat(ipvsTable)
	if agents.IsMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// loadIPVS loads the kernel's module, unless it is there.
func loadIPVS(ctx context.Context, c *agents.Call) error {
	if loaded, err := hasIPVS(c); loaded || err != nil {
		return err
	}
	if err := c.ExecChecked(ctx, agents.QueryLimit, "modprobe", "ip_vs"); err != nil {
		return agents.Fail(agents.NotInstalled, "load IPVS: %w; install the kernel module ip_vs", err)
	}
	return nil
}

// setIPVS writes one of the kernel's settings, unless it has that value.
func setIPVS(c *agents.Call, name, value string) error {
	if slices.Equal(strings.Fields(c.ReadText(ipvsSettings+name)), strings.Fields(value)) {
		return nil
	}
	f, err := c.Env.FS.OpenFile(ipvsSettings+name, os.O_WRONLY|os.O_TRUNC, 0)
	if err == nil {
		_, err = f.Write([]byte(value + "\n"))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("set net.ipv4.vs.%s: %w", name, err)
	}
	return nil
}

func (lvsAgent) validate(ctx context.Context, c *agents.Call) error {
	b, err := parseBalancer(c)
	if err != nil {
		return err
	}
	// Whether a node routes is its administrator's decision, so the agent does not switch it on.
	setting := "net.ipv4.ip_forward"
	if b.virtual.At.Addr().Is6() {
		setting = "net.ipv6.conf.all.forwarding"
	}
	if b.nat && strings.TrimSpace(c.ReadText("/proc/sys/"+strings.ReplaceAll(setting, ".", "/"))) == "0" {
		return agents.Fail(agents.NotInstalled,
			"%s uses NAT, but this node does not forward packets; set %s=1 in /etc/sysctl.d",
			c.Instance(), setting)
	}
	if loaded, err := hasIPVS(c); loaded || err != nil {
		return err
	}
	if err := c.ExecChecked(ctx, agents.QueryLimit, "modprobe", "--dry-run", "ip_vs"); err != nil {
		return agents.Fail(agents.NotInstalled, "look for IPVS: %w; install the kernel module ip_vs", err)
	}
	return nil
}

// start does not check the real servers: one that is down would hold up a takeover for its timeouts.
func (a lvsAgent) start(ctx context.Context, c *agents.Call) error {
	b, err := parseBalancer(c)
	if err != nil {
		return err
	}
	if err := loadIPVS(ctx, c); err != nil {
		return err
	}
	table, err := a.open()
	if err != nil {
		return err
	}
	defer table.Close()
	c.Infof("Adding the virtual server %v", b.virtual.At)
	if err := setVirtual(c, table, b.virtual); err != nil {
		return err
	}
	if err := restoreDraining(c, table, b); err != nil {
		return err
	}
	return setServers(c, table, b, nil) // There are no results of checks yet.
}

// serversFile lists the real servers that a virtual server had at its last stop on this node.
func serversFile(v platform.VirtualServer) string {
	protocol := "tcp"
	if v.UDP {
		protocol = "udp"
	}
	return fmt.Sprintf("/run/haobox/lvs/%s-%v", protocol, v.At)
}

// recordServers writes serversFile.
func recordServers(c *agents.Call, table agents.IPVS, v platform.VirtualServer) error {
	servers, err := table.Servers(v)
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, s := range servers {
		fmt.Fprintln(&text, s.At)
	}
	return c.WriteText(serversFile(v), text.String(), 0o600)
}

// restoreDraining adds the servers of the last stop that are no longer configured, with the weight 0. The kernel
// still ties their connections to them, and would drop those packets while they are not in the table.
func restoreDraining(c *agents.Call, table agents.IPVS, b balancer) error {
	for word := range strings.FieldsSeq(c.ReadText(serversFile(b.virtual))) {
		at, err := netip.ParseAddrPort(word)
		if err != nil || indexOfServer(b.servers, at) >= 0 {
			continue
		}
		if err := table.SetServer(b.virtual, platform.RealServer{At: at, NAT: b.nat}); err != nil {
			return err
		}
	}
	return nil
}

func setVirtual(c *agents.Call, table agents.IPVS, v platform.VirtualServer) error {
	if err := expireTemplates(c, v); err != nil {
		return err
	}
	return table.Set(v)
}

// expireTemplates keeps persistence from tying a client to a real server that has failed. A template is the kernel's
// record of a client's real server, and the setting drops those whose server has the weight 0.
func expireTemplates(c *agents.Call, v platform.VirtualServer) error {
	if v.Persistence == 0 {
		return nil
	}
	return setIPVS(c, "expire_quiescent_template", "1")
}

func (a lvsAgent) stop(_ context.Context, c *agents.Call) error {
	v, err := parseVirtual(c)
	if err != nil {
		return agents.NeverStarted(c, err)
	}
	if loaded, err := hasIPVS(c); !loaded {
		return err // Without IPVS there is nothing to stop, and err is nil.
	}
	table, err := a.open()
	if err != nil {
		return err
	}
	defer table.Close()
	if have, err := table.Find(v); have == nil {
		return err // It is nil if the virtual server is gone already.
	}
	c.Infof("Removing the virtual server %v", v.At)
	c.Warn(recordServers(c, table, v))
	return table.Remove(v)
}

// reload applies changed parameters through status, which corrects the kernel's table. Open connections stay.
func (a lvsAgent) reload(ctx context.Context, c *agents.Call) error {
	if err := a.validate(ctx, c); err != nil {
		return err
	}
	return a.status(ctx, c)
}

// status checks the virtual server and the real servers, and brings the kernel's table in line with the parameters and
// the results. It succeeds even if real servers fail, because moving the load balancer would not fix them.
func (a lvsAgent) status(ctx context.Context, c *agents.Call) error {
	b, err := parseBalancer(c)
	if err != nil {
		return err
	}
	loaded, err := hasIPVS(c)
	if err != nil {
		return err
	}
	if !loaded {
		return agents.Quiet(agents.NotRunning)
	}
	table, err := a.open()
	if err != nil {
		return err
	}
	defer table.Close()
	have, err := table.Find(b.virtual)
	switch {
	case err != nil:
		return err
	case have == nil && c.IsProbe():
		return agents.Quiet(agents.NotRunning)
	case have == nil:
		return agents.Repairable(agents.NotRunning, "the kernel has no virtual server %v", b.virtual.At)
	case c.OnlyLooks(): // This is a probe, or the service is frozen, so nothing may be changed.
		return nil
	case *have != b.virtual:
		if err := setVirtual(c, table, b.virtual); err != nil {
			return err
		}
	default:
		c.Warn(expireTemplates(c, b.virtual)) // "sysctl --system" may have reset it
	}
	results := a.checkAll(ctx, b)
	if ctx.Err() != nil {
		return ctx.Err() // the checks were broken off, and say nothing
	}
	return setServers(c, table, b, results)
}

// checkAll checks the real servers concurrently. The result has nil for a server that works or is not checked, and the
// error for one that fails. It has no entry for a server whose check was inconclusive.
func (a lvsAgent) checkAll(ctx context.Context, b balancer) checkResults {
	errs := make([]error, len(b.servers))
	var wg sync.WaitGroup
	for i, s := range b.servers {
		if s.Weight == 0 || b.check == "none" {
			continue
		}
		wg.Go(func() {
			for range checkTries {
				errs[i] = a.check(ctx, b, s.At)
				if errs[i] == nil {
					return
				}
			}
		})
	}
	wg.Wait()
	results := checkResults{}
	for i, s := range b.servers {
		if !platform.Unknown(errs[i]) {
			results[s.At] = errs[i]
		}
	}
	return results
}

func (a lvsAgent) check(ctx context.Context, b balancer, at netip.AddrPort) error {
	ctx, cancel := platform.WithLimit(ctx, time.Duration(b.checkSeconds)*time.Second)
	defer cancel()
	if b.check == "tcp" {
		return a.checker.Connect(ctx, at.String())
	}
	status, err := a.checker.Get(ctx, at, b.checkPath)
	if err == nil && status >= firstHTTPError {
		return fmt.Errorf("GET %s returned HTTP %d", b.checkPath, status)
	}
	return err
}

// setServers carries out what planServers decides.
func setServers(c *agents.Call, table agents.IPVS, b balancer, results checkResults) error {
	have, err := table.Servers(b.virtual)
	if err != nil {
		return err
	}
	changes, serving := planServers(b.servers, have, results)
	for _, change := range changes {
		do := table.SetServer
		if change.remove {
			do = table.RemoveServer
		}
		if err := do(b.virtual, change.server); err != nil {
			return err
		}
		log := c.Infof
		if results[change.server.At] != nil {
			log = c.Warnf
		}
		log("Real server %v of %v %s", change.server.At, b.virtual.At, change.why)
	}
	if len(changes) > 0 && serving == 0 {
		c.Errorf("%v refuses new connections: all its real servers have failed or have weight 0", b.virtual.At)
	}
	return nil
}
