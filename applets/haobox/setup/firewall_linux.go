package setup

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/firewall"
)

// AskFirewall asks in advance whether to open the usual ports for another node, so that this node does not keep the
// other one waiting for the person later. It opens nothing. m.MayOpen remembers the answer for openFirewall, and is
// nil if the firewall is to be left alone.
func (m Machine) AskFirewall(ctx context.Context, peer string) {
	if m.MayOpen == nil {
		return
	}
	var addresses []string // Each address of the peer, and the one from which this machine would reach it.
	for _, a := range Resolve(ctx, m.Env, peer) {
		if own := sourceOf(a); own.IsValid() {
			addresses = append(addresses, a.String(), own.String())
		}
	}
	// Without a configuration, Ports returns the defaults. If the check fails, openFirewall repeats it and warns.
	missing, _ := firewall.Check(ctx, m.Env, addresses, firewall.Ports(nil))
	if missing != nil {
		m.MayOpen(firewall.Describe(missing))
	}
}

// openFirewall lets the other nodes through firewalld, if the person agrees. A failure is only a warning, because
// the start shows whether the nodes reach each other.
func (m Machine) openFirewall(ctx context.Context) {
	conf, _ := OwnConfig(m.Env) // If it cannot be read, the start of the node says so.
	if conf == nil || m.MayOpen == nil {
		return
	}
	missing, err := firewall.Check(ctx, m.Env, firewall.Hosts(conf), firewall.Ports(conf))
	ports := firewall.Describe(missing)
	if missing != nil && m.MayOpen(ports) {
		m.Sayf("opening %s in firewalld, now and permanently", ports)
		err = firewall.Open(ctx, m.Env, conf, firewall.Ports(conf))
	} else if missing != nil {
		m.Sayf(`warning: the firewall blocks %s; "haobox doctor --fix" opens the ports`, ports)
	}
	if err != nil {
		m.Sayf(`warning: %v; "haobox doctor" checks it again`, err)
	}
}
