package localnode

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// corosyncStack is the Stack of a real node, which runs corosync. Such a node has its own machine and addresses,
// reaches its peers over TCP, and takes a new cluster.conf only together with the other members. The other Stack is
// the embedded engine of the demo and the tests.
type corosyncStack struct{ env platform.Env }

func (corosyncStack) HasNetwork() bool         { return true }
func (corosyncStack) OwnsMachine() bool        { return true }
func (corosyncStack) ReloadsAlone() bool       { return false }
func (corosyncStack) PeerSocket(string) string { return "" }
func (corosyncStack) CheckKillable() error     { return nil }

// DetectionDelay returns how long a node has been silent when corosync reports it as lost. corosync does not say so,
// but it has waited for the token timeout and then for the consensus timeout.
func (corosyncStack) DetectionDelay(conf *config.Config) time.Duration {
	return conf.Totem.Token + conf.Totem.Consensus
}

// ConfigToObserve returns the running configuration, or nil if that cannot be read. That is no error, because corosync
// can list its members without cluster.conf.
func (s corosyncStack) ConfigToObserve() (*config.Config, error) {
	conf, _ := RunningConfig(s.env)
	return conf, nil
}

// CanRunAs reports whether the name of a node resolves to an address of this machine.
func (corosyncStack) CanRunAs(name string, machine Names) bool { return Resolves(name, machine) }

// GeneratesCorosyncConf is true unless the administrator maintains corosync.conf.
func (s corosyncStack) GeneratesCorosyncConf() bool { return !KeepsCorosyncConf(s.env) }

// CheckVoter returns why haobox cannot add a quorum disk or a quorum device. Either needs a change of corosync.conf.
func (s corosyncStack) CheckVoter(string) error {
	if KeepsCorosyncConf(s.env) {
		return fmt.Errorf("%s is maintained by hand: remove %s on all nodes to let haobox manage it",
			corosyncconf.Path, corosyncconf.KeepPath)
	}
	return nil
}

func (corosyncStack) NotRunningText() string {
	return "corosync is not running on this node; " + cluster.StartAdvice
}

func (corosyncStack) WaitingText() string {
	return `Waiting for corosync to start; "haobox node start" starts it with the other daemons`
}

// findName returns the node name of a machine whose host name is not in conf. It asks a running corosync first, and
// then looks for a node with one of the machine's addresses.
func (s corosyncStack) findName(ctx context.Context, conf *config.Config, hostname string) (string, error) {
	if name := corosyncName(ctx); name != "" && conf.Node(name) != nil {
		return name, nil
	}
	if name, found := nameByAddress(ctx, s.env, conf, host.Local()); found {
		return name, nil
	}
	return "", fmt.Errorf("no clusternode of %s has the host name %s or an address of this machine; "+
		"correct /etc/hosts or cluster.conf", conf.Name, hostname)
}
