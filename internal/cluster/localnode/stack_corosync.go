package localnode

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// corosyncStack is the Stack of a real node.
type corosyncStack struct{ env platform.Env }

func (corosyncStack) HasNetwork() bool         { return true }
func (corosyncStack) OwnsMachine() bool        { return true }
func (corosyncStack) ReloadsAlone() bool       { return false }
func (corosyncStack) PeerSocket(string) string { return "" }
func (corosyncStack) CheckKillable() error     { return nil }

// DetectionDelay is computed, because corosync does not say when it last heard a node. It has waited for the token
// and for consensus since.
func (corosyncStack) DetectionDelay(conf *config.Config) time.Duration {
	return conf.Totem.Token + conf.Totem.Consensus
}

func (s corosyncStack) ConfigToObserve() (*config.Config, error) {
	conf, _ := RunningConfig(s.env) // corosync knows its members by itself.
	return conf, nil
}

func (corosyncStack) CanRunAs(name string, machine Names) bool { return Resolves(name, machine) }

func (s corosyncStack) GeneratesCorosyncConf() bool { return !KeepsCorosyncConf(s.env) }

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
