package roll

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/daemon"
)

const (
	// RecordFile keeps the last roll. It outlives a boot.
	RecordFile = "/var/lib/haobox/roll.json"
	group      = "haobox:roll"

	// beatEvery is how often a leader writes the record to show that it is alive. Our choice.
	beatEvery = 10 * time.Second
	// silenceLimit is how long a leader on a member may write nothing. Our choice: longer than a pause of the storage.
	silenceLimit = 2 * time.Minute
	// superviseEvery is how often a node looks for the leader of a running roll. Our choice. Each node waits two
	// rounds longer than the one before it, so that only one takes over.
	superviseEvery = 2 * time.Second
	// maxTakeovers ends a series of leaders that fail. Our choice.
	maxTakeovers = 3
)

// Member is this node's part in the rolls of the cluster. fenced runs it.
type Member struct{}

// Topics carries out the requests of other members.
func (Member) Topics(d *daemon.Daemon) map[string]channel.Handler {
	return map[string]channel.Handler{topic: func(ctx context.Context, _ string, text []byte) ([]byte, error) {
		var q request
		err := json.Unmarshal(text, &q)
		if err != nil {
			return nil, err
		}
		answer, err := machine{daemon.Unconfined(d)}.serve(ctx, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(answer)
	}}
}

// Serving keeps the record, and exchanges it with each node that joins.
func (Member) Serving(d *daemon.Daemon, e cluster.Engine) {
	k := &keeper{d: d, engine: e, changed: make(chan struct{}, 1), heard: d.Env.Clock.Now()}
	k.load()
	g, err := e.Join(group, k.receive)
	if err != nil {
		d.Warnf("this node takes no part in \"haobox roll\": %v", err)
		return
	}
	k.mu.Lock()
	k.group = g
	k.mu.Unlock()
	_ = k.send() // The next view repeats it.
	d.ServeRoll(k.current, k.publish)
	ctx, cancel := context.WithCancel(context.Background())
	d.OnStop(cancel)
	go k.run(ctx)
}

// keeper holds this node's copy of the record. Any goroutine may use it.
type keeper struct {
	d      *daemon.Daemon
	engine cluster.Engine
	// changed wakes run, which saves the record.
	changed chan struct{}

	mu    sync.Mutex
	group cluster.Group
	// record is replaced, and never changed. It is nil before the first roll.
	record *api.Roll
	// heard is when the record last advanced, by this node's clock.
	heard time.Time
}

func (k *keeper) load() {
	var r api.Roll
	text, err := k.d.Env.FS.ReadFile(RecordFile)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.d.Warnf("read %s: %v; only the other nodes know of the last roll", RecordFile, err)
	}
	if err == nil && r.Cluster == k.d.Conf().Name {
		k.record = &r
	}
}

func (k *keeper) current() *api.Roll {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.record
}

// take merges a record into this node's.
func (k *keeper) take(offered *api.Roll) {
	if offered.Cluster != k.d.Conf().Name {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	old := k.record
	k.record = merge(old, offered)
	if old == nil || compare(k.record, old) > 0 {
		k.heard = k.d.Env.Clock.Now()
		k.audit(old, k.record)
	}
	select {
	case k.changed <- struct{}{}:
	default: // A save is due already.
	}
}

// audit writes the beginning, each step and the end to the log of each node. Viewers of luci read that, so it names
// only the program. The journal of the command's unit has the arguments.
func (k *keeper) audit(old, r *api.Roll) {
	sameAttempt := old != nil && old.ID == r.ID && old.Attempt == r.Attempt
	if !sameAttempt && r.State == api.RollRunning {
		what := "a reboot"
		if len(r.Command) > 0 {
			what = r.Command[0]
		}
		k.d.Infof("%s rolls %s through the cluster (roll %s, attempt %d)", r.By, what, r.ID, r.Attempt)
	}
	switch n := r.Current(); {
	case r.State == api.RollStopped && (!sameAttempt || old.State != r.State):
		k.d.Warnf("roll %s has stopped: %s", r.ID, r.Fault)
	case r.State == api.RollAborted && (!sameAttempt || old.State != r.State):
		k.d.Infof("%s has aborted roll %s", r.By, r.ID)
	case r.State == api.RollDone && (!sameAttempt || old.State != r.State):
		k.d.Infof("roll %s is done", r.ID)
	case r.State == api.RollRunning && n != nil && n.Step != api.RollPending && sameAttempt &&
		(old.Current() == nil || old.Current().Name != n.Name || old.Current().Step != n.Step):
		k.d.Infof("roll %s is at %s, in the step %s", r.ID, n.Name, n.Step)
	}
}

func (k *keeper) publish(r *api.Roll) error {
	k.take(r)
	return k.send()
}

// send gives the members this node's record. An old message that is played again loses to a newer record.
func (k *keeper) send() error {
	k.mu.Lock()
	g, r := k.group, k.record
	k.mu.Unlock()
	if g == nil || r == nil {
		return nil
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	sealer, err := channel.GroupCipher(k.d.Env, k.d.Conf(), group)
	if err != nil {
		return err
	}
	return g.Send(sealer.Seal(nil, nil, text, nil))
}

func (k *keeper) receive(ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.View:
		if len(ev.Joined) > 0 {
			_ = k.send() // It fails only with the engine, or without a secret.
		}
	case cluster.Message:
		sealer, err := channel.GroupCipher(k.d.Env, k.d.Conf(), group)
		if err != nil {
			return
		}
		var r api.Roll
		text, err := sealer.Open(nil, nil, ev.Payload, nil)
		if err == nil && json.Unmarshal(text, &r) == nil {
			k.take(&r)
		}
	}
}

// run saves the record, and supervises the leader of a running roll. Without such a roll it only sleeps.
func (k *keeper) run(ctx context.Context) {
	saved, missed, warned := k.current(), 0, false
	for {
		var tick <-chan time.Time
		stop := func() {}
		r := k.current()
		if r != nil && r.State == api.RollRunning {
			tick, stop = k.d.Env.Clock.After(superviseEvery)
		}
		select {
		case <-ctx.Done():
			stop()
			return
		case <-tick:
			missed = k.supervise(ctx, missed)
		case <-k.changed:
			stop()
		}
		r = k.current()
		if r == nil || saved != nil && compare(r, saved) == 0 {
			continue
		}
		err := save(k.d.Env.FS, RecordFile, r)
		if err != nil && !warned {
			k.d.Warnf("after a restart, only the other nodes will know of the roll: %v", err)
		}
		saved, warned = r, err != nil
	}
}

// supervise takes the roll over once its leader has been missing for long enough. It returns in how many rounds in a
// row that was missing.
func (k *keeper) supervise(ctx context.Context, missed int) int {
	ctx, cancel := context.WithTimeout(ctx, channel.Limit)
	defer cancel()
	engine, err := k.engine.Status(ctx)
	k.mu.Lock()
	r, silent := k.record, k.d.Env.Clock.Now().Sub(k.heard) > silenceLimit
	k.mu.Unlock()
	if err != nil || !engine.Quorate || r.State != api.RollRunning {
		return 0
	}
	st := api.FromCluster(engine, k.d.Conf())
	leader := st.Node(r.Leader)
	if leader != nil && leader.Online && !silent {
		return 0
	}
	local := st.NodeName(st.Local)
	members := slices.DeleteFunc(machines(st), func(name string) bool { return !st.Node(name).Online })
	if missed <= 2*slices.Index(members, local) {
		return missed + 1
	}
	k.takeOver(ctx, r, local)
	return 0
}

// takeOver starts a leader that only brings the roll to a stop.
func (k *keeper) takeOver(ctx context.Context, r *api.Roll, local string) {
	next := successor(r, local)
	next.Takeovers++
	next.Fault = cmp.Or(r.Fault, fmt.Sprintf("%s, which led the roll, has failed or does not answer", r.Leader))
	if next.Takeovers <= maxTakeovers && k.publish(next) == nil {
		answer, err := machine{daemon.Unconfined(k.d)}.serve(ctx, newRequest(next, verbLead))
		if err == nil && answer.Refusal == "" {
			return
		}
	}
	_ = k.publish(stopped(next, next.Fault)) // The next view repeats it.
}
