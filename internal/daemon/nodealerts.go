//go:build linux

package daemon

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
)

const (
	// startAlertsDir has a file for each alert that a receiver has got, and whose end it has not been told yet. It
	// outlasts a boot, because that is often what ends the problem.
	startAlertsDir = "/var/lib/haobox/start-alerts"
	// The pause after a delivery that was given up doubles from resendFirst up to resendMax. Our choice: after a
	// disaster, the mail server comes up some time after the nodes, and no other node sends this alert.
	resendFirst = time.Minute
	resendMax   = time.Hour
)

// NodeAlerts tells the receivers of alerts why this node does not start. It needs neither corosync nor a daemon. Each
// receiver gets each cause once in a boot, also if the process is replaced. It belongs to one goroutine.
type NodeAlerts struct {
	env  platform.Env
	warn func(text string)
	// ctx bounds all deliveries.
	ctx context.Context
	// raising is derived from ctx, and bounds only those of Raise. Close and Resolve end it for good, with cancel.
	raising context.Context
	cancel  context.CancelFunc
	sending sync.WaitGroup
	// begun has the deliveries that this process has begun, by the name of their file in startAlertsDir.
	begun map[string]*resend
}

// resend says when the delivery of one cause to one receiver may begin again.
type resend struct {
	// due is nil while the last delivery is under way, and after its success. Its goroutine sets due when it gives up.
	due atomic.Pointer[time.Time]
	// pause is the time from giving up until due.
	pause time.Duration
}

// sentAlert is the content of a file in startAlertsDir.
type sentAlert struct {
	To string `json:"to"`
	// Boot is the kernel's boot ID at that time.
	Boot string `json:"boot"`
	// End is what the receiver gets when the node has started. deliver adds its ID and its time.
	End alert.Notification `json:"end"`
}

// NewNodeAlerts returns NodeAlerts that deliver until ctx ends. Any goroutine may call warn.
func NewNodeAlerts(ctx context.Context, env platform.Env, warn func(text string)) *NodeAlerts {
	a := &NodeAlerts{env: env, warn: warn, ctx: ctx, begun: map[string]*resend{}}
	a.raising, a.cancel = context.WithCancel(ctx)
	return a
}

// Close gives up the deliveries that are under way.
func (a *NodeAlerts) Close() {
	a.cancel()
	a.sending.Wait()
}

// Raise sends a problem of a node to the receivers that have not got that cause yet, and does not wait. It calls
// describe at most once, and only if there is such a receiver. A problem without a text is not sent. Call Raise again
// and again while the problem lasts: only a later call repeats a delivery that was given up.
func (a *NodeAlerts) Raise(conf *config.Config, node, cause string, describe func() finding.Finding) {
	problem, boot := sync.OnceValue(describe), uptime.Now(a.env.FS).Boot
	for _, to := range conf.Alerts() {
		// Each pair of a receiver and a cause has its own file.
		file := fmt.Sprintf("%s/%.8x", startAlertsDir, sha256.Sum256([]byte(to.Name+"\n"+cause)))
		if !a.isDue(file, boot) || problem().Text == "" {
			continue
		}
		next := &resend{pause: resendFirst}
		if last := a.begun[file]; last != nil {
			next.pause = min(2*last.pause, resendMax)
		}
		a.begun[file] = next
		began, ended := startNotifications(node, problem())
		if !to.Wants(began.Kind) && !to.Wants(ended.Kind) {
			continue
		}
		a.sending.Go(func() {
			if !a.deliver(a.raising, conf, to, began) {
				next.due.Store(new(a.env.Clock.Now().Add(next.pause)))
				return
			}
			a.rememberSent(file, sentAlert{To: to.Name, Boot: boot, End: ended})
		})
	}
}

// rememberSent writes a file in startAlertsDir. Only root may read that folder, but everybody its parent.
func (a *NodeAlerts) rememberSent(file string, sent sentAlert) {
	text, _ := json.Marshal(sent) // It has only texts.
	// If a folder cannot be made, the write fails and says what is wrong.
	_ = a.env.FS.MkdirAll(path.Dir(startAlertsDir), 0o755)
	_ = a.env.FS.MkdirAll(startAlertsDir, 0o700)
	if err := a.env.FS.WriteFile(file, text, 0o600); err != nil {
		a.warn(fmt.Sprintf("alert %s: remember that it was sent: %v", sent.To, err))
	}
}

// isDue reports whether the delivery that has this file should begin now.
func (a *NodeAlerts) isDue(file, boot string) bool {
	if last := a.begun[file]; last != nil {
		due := last.due.Load()
		return due != nil && !a.env.Clock.Now().Before(*due)
	}
	sent := a.readSent(file)
	return sent.To == "" || sent.Boot != boot
}

// readSent returns the content of a file in startAlertsDir. One that cannot be read names no receiver.
func (a *NodeAlerts) readSent(file string) (sent sentAlert) {
	text, _ := a.env.FS.ReadFile(file)
	_ = json.Unmarshal(text, &sent)
	return sent
}

// startNotifications returns the notifications for the beginning and the end of a problem that keeps a node from
// starting.
func startNotifications(node string, p finding.Finding) (began, ended alert.Notification) {
	p.Object, p.Text = node, node+" cannot start: "+p.Text
	began = alert.Describe(api.Event{Kind: api.EventProblemBegan, Node: node, Problem: &p})
	ended = alert.Describe(api.Event{Kind: api.EventProblemEnded, Node: node, Problem: &p})
	if p.Kind == statuspage.KindNoQuorum { // That has its own events.
		began.Kind, ended.Kind = config.QuorumLost, config.QuorumRegained
	}
	return began, ended
}

// Resolve tells each receiver that the problems which it has got are over, and waits for that.
//
// If deliver gives up on a receiver, it logs that, and the file is removed all the same. The files stay only if a.ctx
// has ended, so that the next start tells the end.
func (a *NodeAlerts) Resolve(conf *config.Config) {
	a.Close()
	files, _ := a.env.FS.ReadDir(startAlertsDir) // Mostly there is none.
	for _, f := range files {
		file := path.Join(startAlertsDir, f.Name())
		sent := a.readSent(file)
		a.sending.Go(func() {
			for _, to := range conf.Alerts() {
				if to.Name == sent.To {
					a.deliver(a.ctx, conf, to, sent.End)
				}
			}
			if a.ctx.Err() == nil {
				_ = a.env.FS.Remove(file) // At worst, the next start tells the end again.
			}
		})
	}
	a.sending.Wait()
}

// deliver makes as many attempts as a daemon would. It reports whether the receiver has got the notification, or does
// not want its kind.
func (a *NodeAlerts) deliver(ctx context.Context, conf *config.Config, to config.Alert, n alert.Notification) bool {
	if !to.Wants(n.Kind) {
		return true
	}
	n = StampAlert(a.env, conf, n)
	for failures := 1; ; failures++ {
		err := SendAlert(ctx, a.env, to, n)
		switch {
		case err == nil || ctx.Err() != nil:
			return err == nil
		case failures >= alert.Attempts(to):
			a.warn(fmt.Sprintf("alert %s: giving up on %q after %d attempts: %v", to.Name, n.Text, failures, err))
			return false
		}
		a.warn(fmt.Sprintf("alert %s: %v; trying again", to.Name, err))
		if a.env.Clock.Sleep(ctx, alert.Pause(failures)) != nil {
			return false
		}
	}
}
