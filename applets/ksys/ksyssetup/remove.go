// This file has the commands of phaksyssetup other than the setup: the removal of the cluster, the correction of its
// type, and its verification. A "peer domain" is the group that RSCT forms of the nodes. A "host group" is a set of
// hosts that KSYS manages. Each step returns a word for its line of progress, such as "ok" or "none". That word
// is ignored after an error. The functions that return an int return an exit status, and have printed the reason.

package ksyssetup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
)

// domainWait is how long the peer domain may take to come online.
const domainWait = 120 * time.Second

// removeSteps is the number of steps of the removal.
const removeSteps = 6

// Remove deletes the KSYS host groups and the PowerHA cluster. If a host group cannot be deleted, it stops before it
// deletes the cluster, because without the cluster nobody could delete that group later.
func (h *Host) Remove(ctx context.Context, o Options) int {
	r := &remover{sequence: h.sequence(ctx, o, removeSteps)}
	r.why = explainBriefly
	return r.done(r.removal())
}

type remover struct {
	*sequence
	// exists and name describe the PowerHA cluster.
	exists bool
	name   string
}

func explainBriefly(ran CommandResult) string {
	if ran.Err != nil {
		return ran.Err.Error()
	}
	return fmt.Sprintf("exit status %d: %s", ran.Code, ksys.FirstLine(ran.Text()))
}

func (r *remover) query(argv ...string) CommandResult { return r.exec(queryLimit, argv...) }

// removal runs the steps. It first refuses a node that has a peer domain or resource groups that are not ours.
func (r *remover) removal() int {
	name, _, code := r.findCluster()
	r.name, r.exists = name, name != ""
	if code == ExitOK && r.exists {
		code = r.checkDomains(r.o.LocalNode, name)
	}
	if code == ExitOK && r.exists {
		code = r.checkGroups(name, "take "+ksys.ResourceGroup+" out of it with clmgr")
	}
	if code != ExitOK {
		return code
	}
	if code, sure := r.confirm(); !sure {
		return code
	}
	inOrder := []struct {
		title string
		work  func() (string, error)
	}{
		{"take the cluster offline", r.takeOffline},
		{"start the peer domain", r.startDomain},
		{"delete the host groups", r.deleteHostGroups},
		{"stop the peer domain", r.stopDomain},
		{"delete the cluster", r.deleteCluster},
		{"remove the state files and unchanged scripts", r.deleteFiles},
	}
	for i, step := range inOrder {
		if ok := r.do(i+1, step.title, step.work); !ok {
			return ExitStep
		}
	}
	return ExitOK
}

// confirm wants the cluster's name typed, or given with --yes.
func (r *remover) confirm() (code int, sure bool) {
	switch {
	case !r.exists || r.o.DryRun:
		return ExitOK, true
	case r.o.Yes && r.o.ClusterName == r.name:
		return ExitOK, true
	case r.o.Yes:
		r.printStderr("--yes needs --cluster-name with the name of the cluster, " + r.name)
		return ExitInvalid, false
	}
	r.print("This removes the PHA cluster " + r.name + " and all KSYS host groups.\n")
	answer, inputEnded := r.question("Enter the cluster name to continue: ")
	if answer == r.name {
		return ExitOK, true
	}
	if inputEnded && answer == "" {
		r.printStderr("no answer, so nothing was changed; in a script, use --yes --cluster-name " + r.name)
	} else {
		r.printStderr("that is not the cluster's name; nothing was changed")
	}
	return ExitInvalid, false
}

// takeOffline is step 1. clRGinfo fails on a cluster that is offline, so no answer counts as idle. That alone proves
// nothing: clmgr must also have called the cluster offline, or have taken it offline.
func (r *remover) takeOffline() (string, error) {
	idle := func() bool {
		for _, g := range r.groupStates() {
			if slices.Contains([]string{"ONLINE", "ACQUIRING", "RELEASING"}, g.State) {
				return false
			}
		}
		return true
	}
	q := r.query(clmgr, "query", "cluster")
	state, _ := ksys.Attr(ksys.ParseAttributes(q.Stdout), "STATE")
	if !r.exists {
		return "is offline", nil
	}
	if strings.EqualFold(state, "OFFLINE") && idle() {
		return "is offline", nil
	}
	argv := []string{clmgr, "offline", "cluster", "WHEN=now", "MANAGE=offline"}
	if err := r.apply(longLimit, argv...); err != nil {
		return "", err
	}
	if !r.until(r.o.Wait, statePause, idle) {
		return "", r.failure(CommandResult{Err: errors.New("a resource group is still online")}, argv...)
	}
	return "ok", nil
}

// domainState is the state of the peer domain, "" if there is none or if lsrpdomain fails. The domain is then neither
// started nor stopped. The removal still ends if the host groups cannot be listed or deleted.
func (r *remover) domainState() string {
	for _, d := range ksys.ParseDomains(r.query("lsrpdomain").Stdout) {
		if d.Name == r.name {
			return d.OpState
		}
	}
	return ""
}

// startDomain is step 2: host groups can be deleted only in an online domain.
func (r *remover) startDomain() (string, error) {
	state := r.domainState()
	isDown := state != "" && state != "Online"
	if !r.exists || !isDown {
		return "not needed", nil
	}
	argv := []string{"startrpdomain", r.name}
	if err := r.apply(addLimit, argv...); err != nil {
		return "", err
	}
	if !r.until(domainWait, statePause, func() bool { return r.domainState() == "Online" }) {
		return "", r.failure(CommandResult{Err: fmt.Errorf("the domain is not online within %v",
			phrase.Duration(domainWait))}, argv...)
	}
	return "ok", nil
}

// deleteHostGroups is step 3. Without our cluster, host groups belong to a KSYS
// that runs by itself.
func (r *remover) deleteHostGroups() (string, error) {
	if !r.exists {
		return "none", nil
	}
	argv := []string{"ksysmgr", "query", "host_group"}
	q := r.query(argv...)
	if q.Code == notFound || q.Missing { // There is no host group, or KSYS is not installed.
		return "none", nil
	}
	if !q.OK() {
		return "", r.failure(q, argv...)
	}
	for _, name := range ksys.KsysNames(q.Stdout) {
		if err := r.apply(addLimit, "ksysmgr", "-f", "delete", "host_group", name); err != nil {
			return "", err
		}
	}
	return "ok", nil
}

// stopDomain is step 4. On a domain that CAA made the command does nothing;
// that it exits with 0 is enough. CAA is the cluster layer of AIX, which PowerHA builds on.
func (r *remover) stopDomain() (string, error) {
	if !r.exists || r.domainState() != "Online" {
		return "not needed", nil
	}
	return "ok", r.apply(addLimit, "stoprpdomain", r.name)
}

func (r *remover) deleteCluster() (string, error) {
	if !r.exists {
		return "none", nil
	}
	return "ok", r.apply(longLimit, clmgr, "delete", "cluster", "NODES=ALL")
}

// deleteFiles is step 6: our own files. ksysmgr.xml and the logs stay, and so does
// a wrapper that somebody changed or that came with the package.
func (r *remover) deleteFiles() (string, error) {
	for _, f := range []string{ksys.FlagFile, ksys.LockFile, ksys.CounterFile, ksys.CancelFile} {
		r.remove(r.o.StateDir + "/" + f)
	}
	r.remove(ksys.SpareDir + "/" + ksys.CounterFile)
	// Only the package installs the script phaksyssetup. If that exists, all the scripts belong to the package.
	if _, err := r.Env.FS.Stat(scriptPath("phaksyssetup")); err == nil {
		return "ok", nil
	}
	for _, s := range scripts {
		// A script that cannot be read stays.
		if text, exists, _ := r.read(scriptPath(s)); exists && text == string(WrapperText(s)) {
			r.remove(scriptPath(s))
		}
	}
	return "ok", nil
}

// environmentFile is where AIX keeps every process's environment.
const environmentFile = "/etc/environment"

// FixType corrects two defaults that do not suit KSYS under PowerHA. It sets RSCT's management scope to the peer
// domain in /etc/environment, and changes the cluster type of KSYS from DR to HA. Only the group leader accepts the
// second change.
func (h *Host) FixType(ctx context.Context, o Options) int {
	s := h.sequence(ctx, o, 0)
	return s.done(s.fixType())
}

func (s *sequence) fixType() int {
	argv := []string{"chrsrc", "-c", "IBM.VMR_SITE", "ClusterType=HA"}
	const line = "CT_MANAGEMENT_SCOPE=2"
	if s.o.DryRun {
		s.print("+ add " + line + " to " + environmentFile + "\n+ CT_MANAGEMENT_SCOPE=2 " + shell.Join(argv) + "\n")
		return ExitOK
	}
	if code := s.checkOursForHA(); code != ExitOK {
		return code
	}
	text, _, err := s.read(environmentFile)
	if err == nil && !slices.Contains(strings.Split(text, "\n"), line) {
		if text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		err = s.save(environmentFile, text+line+"\n", 0o644)
		if err == nil {
			s.print(line + " added to " + environmentFile + "; processes started from now on have it.\n")
		}
	}
	if err != nil {
		s.printStderr(err.Error())
		return ExitStep
	}
	ran := s.change(queryLimit, argv...)
	switch {
	case ran.Missing:
		s.printStderr("RSCT is not installed: chrsrc was not found")
		return ExitNoPowerHA
	case !ran.OK():
		s.printStderr("only the group leader accepts this change: " +
			shell.Join(argv) + ": " + ksys.FirstLine(ran.Text()))
		return ExitStep
	}
	s.print("Cluster type is HA.\n")
	return ExitOK
}

// Verify is clmgr's own verification, for the administrator.
func (h *Host) Verify(ctx context.Context, o Options) int {
	s := h.sequence(ctx, o, 0)
	ran := s.change(longLimit, clmgr, "verify", "cluster")
	switch {
	case ran.Missing:
		s.printStderr("PowerHA SystemMirror is not installed: clmgr was not found")
		return ExitNoPowerHA
	case !ran.OK():
		s.printStderr("the verification failed: " + ksys.FirstLine(ran.Stderr))
		return ExitStep
	}
	return s.done(ExitOK)
}
