//go:build linux

// This file turns the commands that change this node into calls of packages configapply and membership. It has the
// options by their letters: t.has reports whether one was given, and t.set and t.numbers hold their values.

package cmantool

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/membership"
	"github.com/haobox/haobox/internal/util/exit"
)

// join makes corosync's configuration and starts corosync.
func (t *tool) join() error {
	if t.has("X") || t.env.Getenv("CMAN_NOCONFIG") != "" {
		return t.die("-X cannot work: corosync 3 needs a list of nodes; write %s", config.File(t.env.Getenv))
	}
	var wait *membership.WaitOptions
	if t.has("w") || t.has("q") { // -w waits for membership, and -q for quorum.
		wait = new(t.waitOptions())
	}
	return t.fail(membership.Join(t.ctx, assemble.ConfigApply(t.env), t.applyOptions(), wait))
}

// prepare makes corosync's configuration at a boot.
func (t *tool) prepare() error {
	return t.fail(assemble.ConfigApply(t.env).PrepareBoot(t.ctx, t.applyOptions()))
}

// retry watches the start of this node at boot, until the node has quorum or was stopped. Meanwhile it repeats the
// checks that keep the node out of the cluster, and sends an alert if the start is held up.
func (t *tool) retry() error {
	lifecycle.FollowStart(t.ctx, t.env, func(text string) { t.warn(text) })
	return nil
}

// wait waits for membership, and with -q for quorum.
func (t *tool) wait() error { return t.fail(membership.Wait(t.ctx, t.env, t.waitOptions())) }

// leave stops corosync in order. A loss of quorum is only a warning, because runbooks stop a cluster node by node.
func (t *tool) leave() error {
	if !t.remove { // "leave remove" lowers the quorum of the remaining nodes.
		if loss := lifecycle.QuorumLoss(t.ctx, t.env); loss != "" {
			t.warn("warning: " + loss + `; to bring the node back, run "haobox node start" on it`)
		}
	}
	if t.check { // "leave check" only warns.
		return nil
	}
	return t.fail(membership.Leave(t.ctx, t.env, membership.LeaveOptions{
		Remove: t.remove, Force: t.force, Retry: t.has("w"), Timeout: t.timeout(),
		OnRetry: func() {
			t.warn(`waiting for the daemons that use corosync to stop; "haobox node stop" stops them in order`)
		},
		OnVotesLost: func(votes, expected int, err error) {
			t.warn(fmt.Sprintf("this node stays, but without its %d votes of %d expected: %s",
				votes, expected, errnoText(err)))
		},
	}))
}

// version shows the version of the running configuration, or with -r activates a new one.
func (t *tool) version() error {
	s, err := t.status()
	if err != nil {
		return err
	}
	if !t.has("r") {
		fmt.Fprintf(t.env.Stdout, "%s config %d\n", protocolVersion, s.ConfigVersion)
		return nil
	}
	if t.set["r"] != "" {
		fmt.Fprintln(t.env.Stderr, "Warning: specifying a version for the -r flag is deprecated and no longer used")
	}
	o := configapply.ActivateOptions{
		Options: t.applyOptions(),
		Origin:  confchange.Origin{By: localnode.Person(t.env), Command: "cman_tool version -r"},
	}
	if !t.has("S") { // With -S, the file is not sent to the other nodes first.
		const defaultCertificate, defaultPort = "", 0
		o.SendWith = client.NodeTransport(t.env, defaultCertificate, defaultPort, t.fingerprints)
	}
	return t.fail(assemble.ConfigApply(t.env).Activate(t.ctx, o))
}

// step is "version step". It reads one step of the activation of a new cluster.conf as JSON from standard input,
// carries it out on this node, and prints the answer as JSON.
func (t *tool) step() error {
	var request configapply.StepRequest
	err := json.NewDecoder(t.env.Stdin).Decode(&request)
	if err != nil {
		return t.die("read the request: %v", err)
	}
	answer, _ := assemble.ConfigApply(t.env).Step(t.ctx, request) // The answer has the error.
	return json.NewEncoder(t.env.Stdout).Encode(answer)
}

func (t *tool) timeout() time.Duration { return time.Duration(t.numbers["t"]) * time.Second }

func (t *tool) waitOptions() membership.WaitOptions {
	return membership.WaitOptions{Quorum: t.has("q"), Timeout: t.timeout(), Hint: t.warn}
}

// applyOptions returns the options that override cluster.conf, and prints the progress on standard error.
func (t *tool) applyOptions() configapply.Options {
	return configapply.Options{
		Validation: t.validation(),
		Overrides: configapply.Overrides{
			NodeName: t.set["n"], ClusterName: t.set["c"], KeyFile: t.set["k"], Multicast: t.set["m"],
			Votes: t.set["v"], Expected: t.set["e"], Port: t.set["p"], NodeID: t.set["N"], TwoNode: t.has("2"),
		},
		Progress: func(n configapply.Notice) {
			switch n.Kind {
			case configapply.Finding:
				fmt.Fprintln(t.env.Stderr, n.Text)
			case configapply.Info:
				t.warn(n.Text)
			}
		},
	}
}

// validation reads -D, of whose value only the first letter counts: fail, warn or none. Without -D the mode is
// fail, and a bare -D means none.
func (t *tool) validation() configapply.Validation {
	mode := t.set["D"]
	switch {
	case !t.has("D") || strings.HasPrefix(mode, "f"):
		return configapply.RefuseFaults
	case mode == "" || strings.HasPrefix(mode, "n"):
		return configapply.IgnoreFaults
	}
	return configapply.ReportFaults
}

// warn prints a line with the command's name on standard error.
func (t *tool) warn(line string) { fmt.Fprintf(t.env.Stderr, "%s: %s\n", t.name, line) }

// fail gives an error the words and the exit status of cman_tool. It returns nil for nil, and leaves the error of an
// interrupted command as it is.
func (t *tool) fail(err error) error {
	if err == nil || err == t.ctx.Err() {
		return err
	}
	switch err := err.(type) {
	case *localnode.ConnectError:
		if err.Stopped {
			return t.die("%s\n%s: %v", localnode.NotRunningText, t.name, err)
		}
		return t.die("%v", err) // Scripts read these words of RHEL 6's cman, so nothing may be added.
	case *membership.LeaveError:
		return t.die("Error leaving cluster: %s", errnoText(err.Err))
	}
	if errors.Is(err, localnode.ErrTimedOut) {
		return exit.Errorf(exitTimeout, "%s: %v", t.name, err)
	}
	return t.die("%w", err)
}
