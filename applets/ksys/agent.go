// This file offers the daemon KSYS of IBM VM Recovery Manager as a resource of rgmanager or Pacemaker. It reuses the
// scripts that PowerHA runs (start, stop and the long-running monitor, which is the periodic check), and translates
// their exit statuses into those of OCF. PowerHA's fourth script, the startup monitor, is not used.

package ksys

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/haobox/haobox/platform"
)

// Exit statuses of a resource agent (OCF resource agent API 1.0).
const (
	ocfSuccess       = 0
	ocfGeneric       = 1
	ocfArgs          = 2
	ocfUnimplemented = 3
	ocfNotInstalled  = 5
	ocfNotRunning    = 7
)

// AgentUsage is the help of the resource agent.
const AgentUsage = "usage: ksys.sh {start|stop|status|monitor|meta-data|validate-all}\n\n" +
	"This resource agent runs the KSYS daemon. The manual is ksys(8).\n\n  --help, -h  show this help\n"

// agentMetadata describes the agent in the dialect of rgmanager. Each timeout is 5 s more than its script may take:
// 110 s for the start, 90 s for the stop, and 45 s for a call of the monitor.
const agentMetadata = `<?xml version="1.0"?>
<resource-agent version="rgmanager 2.0" name="ksys">
    <version>1.0</version>
    <longdesc lang="en">
        The KSYS daemon (IBM.VMR) on the group leader of its RSCT peer domain. ` +
	`Only one service of a cluster can have it.
    </longdesc>
    <shortdesc lang="en">
        KSYS daemon of VM Recovery Manager
    </shortdesc>
    <parameters>
        <parameter name="name" primary="1" unique="1">
            <longdesc lang="en">A name for this resource.</longdesc>
            <shortdesc lang="en">Name</shortdesc>
            <content type="string"/>
        </parameter>
        <parameter name="policy">
            <longdesc lang="en">With paper, the flag file of an unfinished start counts; ` +
	`with strict, it does not.</longdesc>
            <shortdesc lang="en">Startup policy</shortdesc>
            <content type="string" default="strict"/>
        </parameter>
        <parameter name="statedir">
            <longdesc lang="en">Directory of the flag file, the lock and the counter.</longdesc>
            <shortdesc lang="en">State directory</shortdesc>
            <content type="string" default="/var/ksys/run"/>
        </parameter>
    </parameters>
    <actions>
        <action name="start" timeout="115"/>
        <action name="stop" timeout="95"/>
        <action name="status" interval="60" timeout="50"/>
        <action name="monitor" interval="60" timeout="50"/>
        <action name="meta-data" timeout="5"/>
        <action name="validate-all" timeout="15"/>
    </actions>
    <special tag="rgmanager">
        <attributes maxinstances="1"/>
    </special>
</resource-agent>
`

// Agent runs KSYS as an OCF resource agent. words are its arguments, and must be exactly one action. A resource
// manager starts a resource once and waits for it, so the startup monitor is not needed. The actions status and
// monitor run the long-running monitor, which then leaves all restarts to the manager.
func Agent(ctx context.Context, env platform.Env, m Machine, words []string) int {
	if len(words) > 1 {
		fmt.Fprintf(env.Stderr, "ksys.sh: unexpected argument %q after %s; parameters come in OCF_RESKEY_ variables\n",
			words[1], words[0])
	}
	if len(words) != 1 {
		io.WriteString(env.Stderr, AgentUsage)
		return ocfArgs
	}
	action := words[0]
	if action == "meta-data" {
		io.WriteString(env.Stdout, agentMetadata)
		return ocfSuccess
	}
	if !slices.Contains([]string{"start", "stop", "status", "monitor", "validate-all"}, action) {
		fmt.Fprintf(env.Stderr, "ksys.sh: unknown action %q\n%s", action, AgentUsage)
		return ocfUnimplemented
	}
	if err := CheckNode(env.FS); err != nil {
		fmt.Fprintf(env.Stderr, "ksys.sh: %v; %s\n", err, SimulatorHint("ksys.sh "+action))
		return ocfNotInstalled
	}
	// An empty variable leaves the value of the configuration. Only the startup monitor acts on the policy, so it
	// changes no result of this agent.
	s := NewScript(env, m, "ksys",
		"policy", env.Getenv("OCF_RESKEY_policy"),
		"statedir", env.Getenv("OCF_RESKEY_statedir"))
	code := ExitOK
	switch action {
	case "start":
		code = s.Start(ctx)
	case "stop":
		code = s.Stop(ctx)
	case "validate-all":
		switch d := s.Commands.Daemon(ctx, QueryLimit); {
		case d.Missing:
			s.fault("lssrc is not installed")
			code = ExitMissing
		case d.State == DaemonAbsent:
			s.fault(DaemonName + " is not defined")
			code = ExitMissing
		}
	default: // status and monitor
		code = s.run(ctx, (&monitor{Script: s, reportOnly: true}).check)
		switch code {
		case LongrunNotActive, LongrunNotLeader:
			// It does not run here, and a manager that asks before a start must
			// not take that for a failure.
			return ocfNotRunning
		case LongrunProbe: // The daemon hangs.
			return ocfGeneric
		}
	}
	// The scripts reuse exit statuses: StartAbsent equals LongrunProbe, which was handled above. The stop script never
	// exits with that value.
	switch code {
	case ExitOK:
		return ocfSuccess
	case ExitMissing, StartAbsent:
		return ocfNotInstalled
	}
	return ocfGeneric
}
