//go:build linux

// This file keeps the keys and secrets intact, and the same on all members. A node that has missed a new password
// could otherwise not fence, and would use up the tries at the fence device. See docs/design.md.
//
// The "record" is a node's list of the keys and secrets, with their values. In an "exchange", the members compare
// their records, and the "survey" has each node's answer. An "edit" is a file that a person has changed on one node,
// so that it differs from the record.

package fencedhost

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

const (
	// firstSyncLimit is how long agents wait for the members' secrets after a start, and proofs after a join. Ours: an
	// exchange takes milliseconds.
	firstSyncLimit = 5 * time.Second
	// syncPoll is how often a proof looks whether that exchange is over. Ours.
	syncPoll = 20 * time.Millisecond
	// The pause after an exchange that has failed doubles from firstSharePause up to maxSharePause. Ours.
	firstSharePause = time.Second
	maxSharePause   = 2 * time.Minute
	// stagedGrace is how long expireStagedKey leaves a new staged key alone. Ours: this node may learn only a little
	// later of the operation that changes the key.
	stagedGrace = 30 * time.Second
)

// secretSync is the state of the exchange of secrets. Any goroutine may use it.
type secretSync struct {
	// due holds the request for the next exchange.
	due chan struct{}
	// firstDone is closed when the first exchange is over.
	firstDone chan struct{}
	// quorate says that this node has quorum, so the key that it runs with is that of the cluster.
	quorate atomic.Bool
	// joins counts the views in which a fenced has joined. exchangedJoins is what it was at the beginning of the last
	// exchange that has ended.
	joins, exchangedJoins atomic.Int64

	mu sync.Mutex
	// seen is the result of secretsDigest after the last exchange, and problems is what that could not repair.
	seen     string
	problems []finding.Finding
	// edits are the files that a person has changed on this node, and that the last exchange has not adopted.
	edits []selfcheck.Edit
	// values has a hash of each value that this daemon has last seen. It is nil at first.
	values map[secrets.ID][sha256.Size]byte
	// logged is the time of the last entry that logSecretHistory has copied from the record's history to the log.
	logged time.Time
}

func newSecretSync() *secretSync {
	return &secretSync{due: make(chan struct{}, 1), firstDone: make(chan struct{})}
}

// request orders an exchange, and does not wait.
func (s *secretSync) request() {
	select {
	case s.due <- struct{}{}:
	default:
	}
}

// observe follows the quorum, and orders an exchange when a fenced joins, after its start or after a split.
func (s *secretSync) observe(ev cluster.Event) {
	if q, is := ev.(cluster.Quorum); is {
		s.quorate.Store(q.Quorate)
	}
	if v, is := ev.(cluster.View); is && len(v.Joined) > 0 {
		s.joins.Add(1)
		s.request()
	}
}

// beginExchange returns the function that marks the end of an exchange which begins now.
func (s *secretSync) beginExchange() (end func()) {
	joins := s.joins.Load()
	return func() { s.exchangedJoins.Store(joins) }
}

// hasAskedAll reports whether an exchange has begun and ended since the last join.
func (s *secretSync) hasAskedAll() bool { return s.exchangedJoins.Load() == s.joins.Load() }

// awaitExchange comes before a proof. A node that has started alone gets a new password only from the members that it
// meets later. Their join also makes it prove its fencing, which would fail with the old one. A fencing does not wait
// for this, because the exchange may be waiting for the victim.
func (h *daemonHost) awaitExchange(ctx context.Context) {
	for range platform.Poll(ctx, h.d.Env.Clock, syncPoll, firstSyncLimit) {
		if h.secrets.hasAskedAll() {
			return
		}
	}
}

func (h *daemonHost) keystore() keystore.Store { return keystore.Store{Env: h.d.Env} }

// awaitSecrets comes before each use of a fence device. It keeps a node that was down from sending an old password,
// and repairs the files that agents read themselves.
func (h *daemonHost) awaitSecrets(ctx context.Context) {
	select {
	case <-h.secrets.firstDone:
	case <-ctx.Done():
	}
	r, _ := secrets.Load(h.d.Env.FS) // Fencing is tried with whatever there is.
	if slices.ContainsFunc(r.Of(secrets.File), func(e secrets.Entry) bool { return e.Damage(h.d.Env.FS) != "" }) {
		ctx, cancel := context.WithTimeout(ctx, firstSyncLimit)
		defer cancel()
		_ = h.keystore().Repair(ctx) // The agent runs even if this fails. Each exchange tries the repair again.
	}
}

// shareSecrets starts the goroutine that exchanges the secrets with the other members whenever that is requested. A
// failed exchange is repeated after a pause that doubles. While nothing is requested, no timer runs.
func (h *daemonHost) shareSecrets() {
	// Agents wait in awaitSecrets for the first exchange, but for at most firstSyncLimit.
	releaseAgents := sync.OnceFunc(func() { close(h.secrets.firstDone) })
	if len(h.d.Conf().NamedSecrets()) == 0 {
		releaseAgents()
	} else {
		h.After(firstSyncLimit, releaseAgents)
	}
	h.secrets.logged = h.Now()
	h.noticeSecrets()
	h.d.Handle(api.RefreshSecrets.Handle(func(context.Context, struct{}) error {
		h.noticeSecrets()
		h.checkSecrets()
		return nil
	}))
	h.d.OnReload(func(*config.Config) { h.secrets.request() })
	h.secrets.request()
	go func() {
		for h.awaitDue(nil) {
			h.shareUntilDone(releaseAgents)
		}
	}()
}

// shareUntilDone repeats shareOnce until that succeeds, or the daemon ends. A new request cuts the pause short.
// exchanged is called after each exchange, even one that has failed.
func (h *daemonHost) shareUntilDone(exchanged func()) {
	for pause := firstSharePause; h.ctx.Err() == nil; pause = min(2*pause, maxSharePause) {
		err := h.shareOnce(exchanged)
		if err == nil {
			return
		}
		if pause < maxSharePause && 2*pause >= maxSharePause { // It warns once, before the pause reaches its maximum.
			h.d.Warnf(`the nodes may have different secrets, which "haobox security secret list" shows: %v`, err)
		}
		again, stop := h.d.Env.Clock.After(pause)
		h.awaitDue(again)
		stop()
	}
}

// awaitDue waits for a request, or for the timer again, which may be nil. It returns false when the daemon ends.
func (h *daemonHost) awaitDue(again <-chan time.Time) bool {
	select {
	case <-h.secrets.due:
	case <-again:
	case <-h.ctx.Done():
	}
	return h.ctx.Err() == nil
}

// shareOnce repairs this node's files, exchanges the record, calls exchanged, and then repairs what is made from the
// secrets. An error means that it should be tried again.
func (h *daemonHost) shareOnce(exchanged func()) error {
	store, conf := h.keystore(), h.Conf()
	store.KeyConfirmed = h.secrets.quorate.Load()
	releaseErr := store.ReleaseKey(h.ctx, conf) // This drops corosync's key from the record if a person manages it.
	repairErr := store.Repair(h.ctx)            // The other files are repaired even if the key was not released.
	seen := h.secretsDigest()                   // What changes from here on leads to another exchange.
	endExchange := h.secrets.beginExchange()
	survey, err := h.exchangeIfNeeded(store, conf)
	h.noticeSecrets()
	endExchange()
	exchanged()
	h.key.request() // The record or cluster.conf may have changed.
	inventory := survey.Inventory(conf)
	// The faults name each member that could not be asked. They may replace err, which only leads to a retry and to a
	// warning.
	if faults := inventory.Faults(); faults != nil {
		err = errors.New(strings.Join(faults, "; "))
	}
	problems, damage := h.secretProblems(inventory)
	edits, unsettled := h.pendingEdits(conf, survey)
	h.secrets.mu.Lock()
	h.secrets.seen, h.secrets.problems, h.secrets.edits = seen, problems, edits
	h.secrets.mu.Unlock()
	certificateErr := (&configapply.Node{Env: h.d.Env}).CatchUpOnCertificate(h.ctx)
	if certificateErr != nil && h.ctx.Err() == nil {
		h.d.Warnf("give corosync-qdevice its certificate: %v", certificateErr)
	}
	return cmp.Or(err, releaseErr, repairErr, damage, unsettled, certificateErr)
}

// exchangeIfNeeded exchanges the record with the other members. If there is nothing to exchange, or this node cannot
// take part, the survey has only this node's entry.
func (h *daemonHost) exchangeIfNeeded(store keystore.Store, conf *config.Config) (keystore.Survey, error) {
	own, err := store.State(conf)
	alone := keystore.Survey{{Out: own}}
	if err != nil {
		return alone, err
	}
	revoked, _ := (&truststore.Clients{FS: h.d.Env.FS}).Revocations(conf.Name) // Most nodes have no such folder.
	hasSecrets := own.Record.Entries != nil || len(own.Found) > 0
	needed := hasSecrets || revoked != nil || conf.NamedSecrets() != nil
	if !needed || !localnode.HasSecret(h.d.Env, conf) {
		return alone, nil
	}
	return store.Exchange(h.ctx, conf)
}

// pendingEdits returns the edits that are left on this node after an exchange. unsettled is set if there are any: no
// event tells this node when another one gets the same edit.
func (h *daemonHost) pendingEdits(
	conf *config.Config, survey keystore.Survey,
) (edits []selfcheck.Edit, unsettled error) {
	own, _ := h.keystore().State(conf) // The exchange reports that error.
	if len(survey) > 0 {
		survey = survey[1:] // The first entry is this node's own.
	}
	for _, e := range own.Edited {
		edits = append(edits, selfcheck.Edit{ID: e.ID, Lacking: survey.Lacking(e)})
		unsettled = fmt.Errorf("%v was changed on this node", e.ID)
	}
	return edits, unsettled
}

// secretProblems returns what is wrong after an exchange. damage is set if another attempt may help.
func (h *daemonHost) secretProblems(inventory secrets.Inventory) (problems []finding.Finding, damage error) {
	node := h.engine.Local().Name
	if faults := h.keystore().LastingFaults(h.ctx); faults != nil {
		problems, damage = selfcheck.SecretDamaged(node, faults[0].Text, faults[0].Remedy), errors.New(faults[0].Text)
	}
	for _, x := range inventory.Record {
		if x.Conflict && x.UsedBy != nil {
			id := secrets.ID{Kind: secrets.Kind(x.Kind), Name: x.Name}
			return append(problems, selfcheck.SecretConflict(node, id)...), damage
		}
	}
	return problems, damage
}

// secretsDigest changes whenever the record, a file or the certificate store does.
func (h *daemonHost) secretsDigest() string {
	return fmt.Sprint(secrets.Digest(h.d.Env.FS), qnetd.Matches(h.d.Env.FS, h.d.Conf()))
}

// checkSecrets returns the problems of keys and secrets for this node's report: what the last exchange could neither
// repair nor adopt, and the files that were overwritten. It also removes an expired staged key, and requests an
// exchange if something has changed since the last one.
func (h *daemonHost) checkSecrets() []finding.Finding {
	h.expireStagedKey()
	node, now := h.engine.Local().Name, h.secretsDigest()
	var restored []selfcheck.Restored
	for _, c := range h.keystore().Copies() {
		restored = append(restored, selfcheck.Restored{File: c.Of, Copy: c.Path(), Undone: c.Undone})
	}
	var generated []selfcheck.Edit
	// corosync.conf is not in the record, but an edit of it is reported in the same way. The second result is no
	// error, but the text that haobox has generated.
	if edited, _ := localnode.CorosyncEdit(h.d.Env); edited != nil {
		generated = []selfcheck.Edit{{ID: secrets.ID{Kind: secrets.File, Name: corosyncconf.Path}}}
	}
	h.secrets.mu.Lock()
	defer h.secrets.mu.Unlock()
	problems := slices.Concat(selfcheck.FilesChanged(node, slices.Concat(h.secrets.edits, generated)),
		selfcheck.FilesRestored(node, restored))
	if now != h.secrets.seen {
		h.secrets.request()
		return problems
	}
	return append(problems, h.secrets.problems...)
}

// expireStagedKey stops accepting a staged key: the new cluster key that the nodes accept beside the old one while
// the key is being changed. If no operation is unfinished, this node has missed the end of that change.
func (h *daemonHost) expireStagedKey() {
	files := h.d.Env.FS
	info, err := files.Stat(localnode.StagedIDPath)
	if err != nil || h.Now().Sub(info.ModTime()).Abs() < stagedGrace {
		return
	}
	operations, err := api.ReadOperations(files, h.d.Conf().Name)
	if err == nil && !slices.ContainsFunc(operations, api.Operation.Unfinished) {
		_ = files.Remove(localnode.StagedIDPath) // The next call tries again.
	}
}

// logSecretHistory logs the lines that this node has added to a record's history since the last call. The caller holds
// h.secrets.mu.
func (h *daemonHost) logSecretHistory(record secrets.Record) {
	since := h.secrets.logged
	for _, n := range record.History {
		if n.Node == h.engine.Local().Name && n.Time.After(since) {
			h.d.Infof("keys and secrets: %s", n.Text)
			h.secrets.logged = n.Time
		}
	}
}

// noticeSecrets logs changes and repairs. After a change, it has the fence devices tested again, because the earlier
// tests were made with the old value.
func (h *daemonHost) noticeSecrets() {
	s, conf := h.secrets, h.d.Conf()
	s.mu.Lock()
	defer s.mu.Unlock()
	own, err := h.keystore().State(conf)
	if err != nil {
		return // The exchange reports that.
	}
	h.logSecretHistory(own.Record)
	before, mustRetry := s.values, false
	s.values = map[secrets.ID][sha256.Size]byte{}
	for _, e := range own.Entries() {
		// Generation counts the changes, so setting the same password again counts too: the hypervisor may accept it
		// now. The step from 0 to 1 does not count, because it only records a value that was in use already.
		value := fmt.Append(nil, max(e.Generation, 1), e.Value)
		if e.Kind == secrets.File { // Agents read the file itself.
			value = append(value, e.Edit(h.d.Env.FS)...)
		}
		s.values[e.ID] = sha256.Sum256(value)
		changed := before != nil && before[e.ID] != s.values[e.ID]
		agentsMayUse := e.Kind == secrets.Secret || e.Kind == secrets.File
		if changed && agentsMayUse {
			h.d.Infof("%v has changed", e.ID)
			mustRetry = mustRetry || conf.UsersOf(e.ID) != nil
		}
	}
	if mustRetry {
		h.d.Loop.Post(func() {
			h.watchHypervisors(h.d.Conf())
			h.Step(fencing.PasswordChanged{})
		})
	}
}
