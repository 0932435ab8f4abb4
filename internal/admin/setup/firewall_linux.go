package setup

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/firewall"
)

// AskFirewall asks in advance whether to open the usual ports for another node, so that this node does not keep the
// other one waiting for the person later.
func (m Machine) AskFirewall(ctx context.Context, peer string) {
	if m.MayOpen == nil {
		return
	}
	var names []string
	for _, a := range Resolve(ctx, m.Env, peer) {
		if own := sourceOf(a); own.IsValid() {
			names = append(names, a.String(), own.String())
		}
	}
	missing, _ := firewall.Check(ctx, m.Env, names, firewall.Ports(nil)) // openFirewall reports an error.
	if missing != nil {
		m.MayOpen(firewall.Describe(missing))
	}
}

// openFirewall lets the other nodes through firewalld, if the person agrees. A failure is only a warning, because
// the start shows whether the nodes reach each other.
func (m Machine) openFirewall(ctx context.Context) {
	conf, _ := OwnConfig(m.Env) // The start reports an error.
	if conf == nil || m.MayOpen == nil {
		return
	}
	missing, err := firewall.Check(ctx, m.Env, firewall.Hosts(conf), firewall.Ports(conf))
	if ports := firewall.Describe(missing); missing != nil && m.MayOpen(ports) {
		m.Sayf("opening %s in firewalld, now and permanently", ports)
		err = firewall.Open(ctx, m.Env, conf, firewall.Ports(conf))
	} else if missing != nil {
		m.Sayf(`warning: the firewall blocks %s; "haobox doctor --fix" opens the ports`, ports)
	}
	if err != nil {
		m.Sayf(`warning: %v; "haobox doctor" checks it again`, err)
	}
}
