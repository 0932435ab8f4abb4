// This file is an AgentX subagent (RFC 2741): snmpd speaks SNMP, and passes the requests for the cluster's objects to
// this process over a socket.

package snmp

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/agentx"
)

// Socket is where snmpd waits for subagents, unless its agentXSocket says otherwise (RFC 2741, 8.2.1).
const Socket = "/var/agentx/master"

// These times are our choice.
const (
	// questionLimit bounds a question to one daemon, and readLimit all of them together. net-snmp's clients give up
	// after 6 s.
	questionLimit = 2 * time.Second
	readLimit     = 5 * time.Second
	// patience is how long snmpd waits for us.
	patience = 2 * readLimit
	// keepFor is how long the objects are cached, so that an SNMP walk does not ask the daemons for each one.
	keepFor = 2 * time.Second
	// retryPause is the time between attempts to reach snmpd.
	retryPause = time.Second
)

// advice ends each error about the connection to snmpd.
const advice = `snmpd must be running, with "master agentx" in snmpd.conf`

// Serve answers snmpd until ctx ends, and connects again whenever that has gone. It asks the daemons of this node
// only when snmpd asks. It writes a line to standard error when the state of the connection changes.
func Serve(ctx context.Context, env platform.Env, socket string) {
	// The session calls both functions in this goroutine, so their variables need no lock.
	var cached []agentx.Variable
	var cachedAt time.Time
	objects := func() []agentx.Variable {
		if cached == nil || env.Clock.Now().Sub(cachedAt) > keepFor {
			cached = readObjects(ctx, env)
			cachedAt = env.Clock.Now()
		}
		return cached
	}
	lastLine := ""
	logIfNew := func(line string) {
		if line != lastLine && ctx.Err() == nil {
			fmt.Fprintln(env.Stderr, "haobox-snmp: "+line)
		}
		lastLine = line
	}
	subtrees := []agentx.OID{redHatCluster, haobox}
	for ctx.Err() == nil {
		s, err := agentx.Open(ctx, env.FS.Path(socket), "haobox", patience)
		if err == nil {
			// This returns only when the session has ended, and always with an error.
			err = s.Serve(subtrees, objects, func() { logIfNew("serving snmpd at " + socket) })
			s.Close()
		}
		logIfNew(fmt.Sprintf("serve snmpd at %s: %v; trying again; %s", socket, err, advice))
		_ = env.Clock.Sleep(ctx, retryPause) // It fails only if ctx has ended, which ends the loop.
	}
}

// readObjects asks the daemons of this node, and returns all objects. If the status cannot be read, the objects show
// a node whose cluster engine does not answer.
func readObjects(ctx context.Context, env platform.Env) []agentx.Variable {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	f, err := status.Facts(ctx, env, questionLimit)
	if err != nil {
		f.Status, f.Engine = nil, err // Engine is the reason why the engine did not answer.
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
