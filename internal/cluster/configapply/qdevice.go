//go:build linux

// This file adds, changes and removes the quorum device on the network. corosync-qdevice runs on each node, and gets
// its votes from the server corosync-qnetd. It logs in there with a certificate, which it reads from a "store" (an NSS
// database) on its node.

package configapply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// voteLimit bounds the wait for the first vote, which takes milliseconds. It is the default of sync_timeout in
	// corosync-qdevice(8).
	voteLimit = 30 * time.Second
	// systemctlLimit bounds a call of systemctl that starts no job. Our choice: it may reload all units.
	systemctlLimit = 30 * time.Second
)

// checkQdevice refuses a new quorum device that would not vote on this node.
func (n *Node) checkQdevice(ctx context.Context, plan *confchange.Plan, old, next *config.Config) {
	if plan.ChangesQdevice() && next.Qdevice != nil {
		err := qnetd.Check(ctx, n.Env, next)
		if err != nil {
			plan.Refuse("the quorum device would not vote", err.Error())
		}
	}
	if config.SameQdevice(old.Qdevice, next.Qdevice) || !localnode.KeepsCorosyncConf(n.Env) {
		return
	}
	// The administrator maintains corosync.conf, so the change cannot write it. corosync must match already.
	running, err := engine.Running(ctx, corosync.Config{Limit: AskLimit})
	if err != nil {
		plan.Refuse("cannot query corosync about its quorum device", err.Error())
		return
	}
	differences := running.QdeviceDifferences(next)
	if differences != nil {
		plan.Refuse("corosync does not match <qdevice> ("+strings.Join(differences, ", ")+")", keptRemedy)
	}
}

// qdeviceStep is a member's part in a change of the quorum device. step is StopQdevice, InstallCertificate or
// StartQdevice.
func (n *Node) qdeviceStep(ctx context.Context, step confchange.Step, conf *config.Config) error {
	switch step {
	case confchange.StopQdevice:
		defer n.systemctl(ctx, "reset-failed") // It may have ended by itself when the reload took its votes.
		return systemd.Manager{}.Stop(ctx, qnetd.Unit)
	case confchange.InstallCertificate:
		// fenced's unit starts corosync-qdevice. If its unit were enabled, it would start corosync at each boot, and
		// would fail in a cluster without a quorum device.
		n.systemctl(ctx, "disable")
		return qnetd.Install(ctx, n.Env, conf)
	}
	// The step is StartQdevice.
	err := n.restartQdevice(ctx)
	if err != nil {
		return err
	}
	err = n.awaitVote(ctx)
	if err != nil {
		return fmt.Errorf(`%w; see "journalctl -u corosync-qdevice", and the log of corosync-qnetd`, err)
	}
	return nil
}

// systemctl applies a verb to the unit of corosync-qdevice. It ignores a failure, so it is only for tidying up.
func (n *Node) systemctl(ctx context.Context, verb string) {
	_ = systemd.Ctl{Runner: n.Env.Runner, Limit: systemctlLimit}.Run(ctx, verb, qnetd.Unit)
}

func (n *Node) startQdevice(ctx context.Context) error {
	n.systemctl(ctx, "reset-failed") // Without a device or a certificate, it has reached its start limit.
	return systemd.Manager{}.Start(ctx, qnetd.Unit)
}

func (n *Node) restartQdevice(ctx context.Context) error {
	err := systemd.Manager{}.Stop(ctx, qnetd.Unit)
	if err != nil {
		return err
	}
	return n.startQdevice(ctx)
}

func (n *Node) awaitVote(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, voteLimit)
	defer cancel()
	return await(ctx, n.Env.Clock, func() string {
		status, err := localnode.Status(ctx, n.Env)
		local, _ := status.Node(status.Local) // A missing node is the zero value, which has no vote.
		if err != nil || !local.DeviceVote {
			return "the quorum device is not voting"
		}
		return ""
	})
}

// undoQdevice takes back StopQdevice and InstallCertificate when an activation is abandoned. It installs the
// certificate of the running configuration again, and starts corosync-qdevice if that configuration has a device.
func (n *Node) undoQdevice(ctx context.Context, running, next *config.Config) error {
	if config.SameQdevice(running.Qdevice, next.Qdevice) || !n.managesQdevice() {
		return nil
	}
	err := qnetd.Install(ctx, n.Env, running)
	if err != nil || running.Qdevice == nil {
		return err
	}
	return n.startQdevice(ctx)
}

func (n *Node) managesQdevice() bool {
	return n.managesCorosync() && systemd.Running()
}

// followQdevice has corosync-qdevice follow a file that a node without quorum has taken from the others. before is the
// configuration that it had, or nil.
func (n *Node) followQdevice(ctx context.Context, before *config.Config) error {
	now, err := n.loadRunning()
	if err != nil {
		return err
	}
	changed := before != nil && !config.SameQdevice(before.Qdevice, now.Qdevice)
	if !changed || !n.managesQdevice() {
		return nil
	}
	if now.Qdevice == nil {
		return systemd.Manager{}.Stop(ctx, qnetd.Unit)
	}
	return n.restartQdevice(ctx)
}

// CatchUpOnCertificate installs the certificate that the running configuration names, unless this node has it, and
// then restarts corosync-qdevice. It is for a node that is new, was down during a change, or has a damaged store.
// Call it when the secrets have come.
func (n *Node) CatchUpOnCertificate(ctx context.Context) error {
	_, err := n.Env.FS.Stat(NextPath)
	changing := err == nil
	if changing || !localnode.OnCorosync(n.Env) {
		return nil // A change that is under way installs the certificate itself, and only corosync needs one.
	}
	conf, err := n.loadRunning()
	if err != nil || qnetd.Matches(n.Env.FS, conf) {
		return nil // Without a running configuration, no certificate is known to be wanted.
	}
	// had names the certificate that haobox has put into the old store, and is "" if haobox has not made that store.
	// complete says that the old store has all its files.
	had := qnetd.Installed(n.Env.FS)
	archive, complete := qnetd.Archive(n.Env.FS)
	err = qnetd.Install(ctx, n.Env, conf)
	if err != nil {
		return err
	}
	hadWanted := had == qnetd.CertificateOf(conf)
	madeByHand := had == "" && complete
	// A store that had the wanted certificate and still did not match was altered. Keep a copy of it, and of one that
	// was made by hand. If the altered store was complete, that counts as a person's change, and not as damage.
	if hadWanted || madeByHand {
		kept := keystore.Copy{Of: qnetd.Database, Undone: hadWanted && complete}
		// The quorum device needs the store, whether or not there is room for a copy.
		_ = keystore.Store{Env: n.Env}.Keep(ctx, kept, archive, "repaired the certificate store "+qnetd.Database)
	}
	if conf.Qdevice == nil || !systemd.Running() {
		return nil
	}
	if n.dependsOnQdevice(ctx) {
		return nil // A restart could cost quorum. corosync-qdevice reads the new files at its next start.
	}
	return n.restartQdevice(ctx)
}

// dependsOnQdevice reports whether the quorum device votes while a node is missing.
func (n *Node) dependsOnQdevice(ctx context.Context) bool {
	status, _ := localnode.Status(ctx, n.Env) // Without corosync, there is no vote to lose.
	local, _ := status.Node(status.Local)
	return local.DeviceVote && len(status.Members()) < len(status.Nodes)
}

// rollBackQdevice brings the old votes back after a step has failed. Otherwise the cluster would count on a device
// that does not vote, and could lose fewer nodes than before.
func (t *transaction) rollBackQdevice(ctx context.Context, failure error) error {
	failure = reasonOf(failure)
	t.infof("changing the quorum device failed; rolling back")
	err := t.activateOld(ctx, "")
	// An incomplete activation has failed after its last step that can be undone. So it counts as a rollback, and
	// verifyRollback passes its error on.
	_, incomplete := errors.AsType[*IncompleteError](err)
	if err != nil && !incomplete {
		t.end(ctx, "not rolled back: "+failure.Error())
		return fmt.Errorf(`%v; roll the change back: %v; see "haobox quorum device status"`, failure, err)
	}
	t.outcome.RolledBack = true
	_, err = t.verifyRollback(ctx, reasonOf(err))
	t.end(ctx, "rolled back: "+failure.Error())
	if err != nil {
		return fmt.Errorf("%v; the change was rolled back, but %v", failure, err)
	}
	return fmt.Errorf("%v; the change was rolled back", failure)
}

// reasonOf returns the cause of an IncompleteError, without the prefix "Error loading configuration in corosync/cman"
// of its text. It returns any other error, or nil, as it is.
func reasonOf(err error) error {
	if incomplete, is := errors.AsType[*IncompleteError](err); is {
		return incomplete.Reason
	}
	return err
}
