package statuspage

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// The kinds of problems that keep a node from reporting its state. Their object is that node.
const (
	KindDaemonHangs finding.Kind = "daemon-hangs"
	KindRingStalled finding.Kind = "ring-stalled"
)

func restartRemedy(daemon, node string) string {
	return fmt.Sprintf(`systemd restarts it; if that does not happen, see "systemctl status haobox-%s" on %s`,
		daemon, node)
}

// Hangs is the problem of a daemon whose main loop does not answer on its own node.
func Hangs(daemon api.Daemon, node string) finding.Finding {
	return finding.Finding{Level: finding.Bad, Kind: KindDaemonHangs, Object: node,
		Text: fmt.Sprintf("%s on %s does not answer", daemon, node), Remedy: restartRemedy(string(daemon), node)}
}

// noAnswer words the error of a question to a daemon of this node.
func (f Facts) noAnswer(daemon api.Daemon, err error) (why, remedy string) {
	if errors.Is(err, context.DeadlineExceeded) {
		x := Hangs(daemon, cmp.Or(f.localName(), "this node"))
		return x.Text, x.Remedy
	}
	return err.Error(), "see " + string(daemon) + ".log"
}

// OldReport is the problem of a node whose fenced no longer repeats its report.
func OldReport(node string, age api.Age) finding.Finding {
	return finding.Finding{Level: age.Level(), Kind: KindDaemonHangs, Object: node,
		Text:   "fenced on " + node + " has stopped reporting, so the state of that node is unknown",
		Remedy: restartRemedy("fenced", node)}
}

// RingStalled is the problem of a node whose own report does not come back.
func RingStalled(node string, age api.Age) finding.Finding {
	return finding.Finding{Level: age.Level(), Kind: KindRingStalled, Object: node,
		Text:   "corosync is not delivering messages on " + node + ", so the state of the cluster is unknown",
		Remedy: "a node may just have failed; if this persists, check the network and its MTU, and corosync's log"}
}

// silence says why the report of a member cannot be relied on, or returns "".
func (p *Page) silence() string {
	for _, x := range p.Problems {
		switch x.Kind {
		case KindDaemonHangs:
			return "a daemon on " + x.Object + " does not answer"
		case KindRingStalled:
			return "corosync is not delivering messages"
		case KindNoReport:
			return x.Object + " has not reported its state"
		}
	}
	return ""
}
