package snmp

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/agentx"
)

// Socket is where snmpd waits for subagents, unless its agentXSocket says otherwise (RFC 2741, 8.2.1).
const Socket = "/var/agentx/master"

// These times are our choice.
const (
	// questionLimit bounds a question to one daemon, and lookLimit all of them together. net-snmp's clients give up
	// after 6 s.
	questionLimit = 2 * time.Second
	lookLimit     = 5 * time.Second
	// patience is how long snmpd waits for us.
	patience = 2 * lookLimit
	// keepFor is how long one look answers requests, so that a walk does not ask the daemons for each object.
	keepFor = 2 * time.Second
	// retryPause is the time between attempts to reach snmpd.
	retryPause = time.Second
)

const advice = `snmpd must be running, with "master agentx" in snmpd.conf`

// Serve answers snmpd until ctx ends, and connects again whenever that has gone. It asks the daemons of this node
// only when snmpd asks. It writes a line to standard error when the state of the connection changes.
func Serve(ctx context.Context, env platform.Env, socket string) {
	var kept []agentx.Variable
	var keptAt time.Time
	view := func() []agentx.Variable {
		if kept == nil || env.Clock.Now().Sub(keptAt) > keepFor {
			kept = readObjects(ctx, env)
			keptAt = env.Clock.Now()
		}
		return kept
	}
	last := ""
	say := func(line string) {
		if line != last && ctx.Err() == nil {
			fmt.Fprintln(env.Stderr, "haobox-snmp: "+line)
		}
		last = line
	}
	for ctx.Err() == nil {
		s, err := agentx.Open(ctx, env.FS.Path(socket), "haobox", patience)
		if err == nil {
			err = s.Serve([]agentx.OID{redHatCluster, haobox}, view, func() { say("serving snmpd at " + socket) })
			s.Close()
		}
		say(fmt.Sprintf("serve snmpd at %s: %v; trying again; %s", socket, err, advice))
		_ = env.Clock.Sleep(ctx, retryPause) // the loop looks at ctx
	}
}

func readObjects(ctx context.Context, env platform.Env) []agentx.Variable {
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	f, err := status.Facts(ctx, env, questionLimit)
	if err != nil {
		f.Status, f.Engine = nil, err
	}
	return Objects(statuspage.Judge(f), f.Status, status.Conf(env))
}

// Trap hands an alert to snmpd, which sends it to the receivers in snmpd.conf.
func Trap(ctx context.Context, env platform.Env, socket string, n alert.Notification) error {
	s, err := agentx.Open(ctx, env.FS.Path(socket), "haobox alert", patience)
	if err == nil {
		defer s.Close()
		err = s.Notify(trap(n))
	}
	if err != nil {
		return fmt.Errorf("send the trap to snmpd: %w; %s", err, advice)
	}
	return nil
}
