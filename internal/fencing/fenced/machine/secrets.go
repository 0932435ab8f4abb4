//go:build linux

// This file keeps the named secrets the same on all members: docs/adr/0071.

package machine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

const (
	// firstSyncLimit is how long agents wait after a start for the members' secrets. Ours: an exchange takes
	// milliseconds.
	firstSyncLimit = 5 * time.Second
	// The pause after an exchange that has failed doubles from shareFirst. It is given up beyond shareMax. Ours.
	shareFirst = time.Second
	shareMax   = 2 * time.Minute
)

// secretSync is the state of the exchange of secrets. Any goroutine may use it.
type secretSync struct {
	// files is held while the folder is changed.
	files sync.Mutex
	// exchanging is held during an exchange.
	exchanging sync.Mutex
	// due holds the request for the next exchange.
	due chan struct{}
	// firstDone is closed when the first exchange is over.
	firstDone chan struct{}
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

// observe orders an exchange when a fenced has come, from a start or from the other side of a split.
func (s *secretSync) observe(ev cluster.Event) {
	if v, is := ev.(cluster.View); is && len(v.Joined) > 0 {
		s.request()
	}
}

// awaitFirst keeps a node that was down from sending an old password, or from failing for lack of a new one.
func (s *secretSync) awaitFirst(ctx context.Context) {
	select {
	case <-s.firstDone:
	case <-ctx.Done():
	}
}

// shareSecrets starts the exchanges. Without secrets there are none, and at rest there is no timer.
func (m *machine) shareSecrets() {
	fresh := sync.OnceFunc(func() { close(m.secrets.firstDone) })
	if len(m.d.Conf().NamedSecrets()) == 0 {
		fresh()
	} else {
		m.After(firstSyncLimit, fresh)
	}
	m.d.HandleFunc("POST /v2/secrets", unixhttp.Take(m.changeSecret))
	m.d.HandleFunc("POST /v2/secrets/merge", unixhttp.Take(m.takeSecrets))
	m.d.OnReload(func(*config.Config) { m.secrets.request() })
	m.secrets.request()
	go func() {
		for m.awaitDue(nil) {
			for pause := shareFirst; ; pause *= 2 {
				err := m.shareOnce()
				fresh()
				m.installCertificate()
				if err == nil || m.ctx.Err() != nil {
					break
				}
				if pause > shareMax {
					m.d.Warnf(`the nodes may have different secrets, which "haobox secret list" shows and repairs: %v`,
						err)
					break
				}
				again, stop := m.d.Env.Clock.After(pause)
				m.awaitDue(again)
				stop()
			}
		}
	}()
}

// installCertificate catches up on a change of the quorum device that this node has missed, or that it is new to.
func (m *machine) installCertificate() {
	err := (&rollout.Node{Env: m.d.Env}).CatchUpOnCertificate(m.ctx)
	if err != nil && m.ctx.Err() == nil {
		m.d.Warnf("give corosync-qdevice its certificate: %v", err)
	}
}

// awaitDue returns false when the daemon ends.
func (m *machine) awaitDue(again <-chan time.Time) bool {
	select {
	case <-m.secrets.due:
	case <-again:
	case <-m.ctx.Done():
	}
	return m.ctx.Err() == nil
}

func (m *machine) shareOnce() error {
	own, err := secrets.Load(m.d.Env.FS)
	if err != nil || len(own) == 0 && len(m.d.Conf().NamedSecrets()) == 0 {
		return err
	}
	s, err := m.exchangeSecrets(m.ctx)
	if faults := s.Faults(); err == nil && faults != nil {
		err = errors.New(strings.Join(faults, "; "))
	}
	return err
}

// exchangeSecrets gives the members what this node has, and takes what they have.
func (m *machine) exchangeSecrets(ctx context.Context) (s secrets.Inventory, err error) {
	m.secrets.exchanging.Lock()
	defer m.secrets.exchanging.Unlock()
	conf := m.Conf()
	if !localnode.HasSecret(m.d.Env, conf) {
		return s, localnode.ErrNoSecret
	}
	members := peer.Client{Env: m.d.Env, Conf: conf}
	own, err := m.mergeSecrets(nil)
	if err != nil {
		return s, err
	}
	// The second round passes on what one member had and another lacks.
	for range 2 {
		before, replies := own, peer.CallMembers(ctx, members, members.Others(ctx), daemon.MergeSecrets, own)
		for _, r := range replies {
			if own, err = m.mergeSecrets(r.Out); err != nil {
				return s, err
			}
		}
		s = secrets.Inventory{
			Used: conf.NamedSecrets(), Holders: []secrets.Holder{secrets.Compare(m.engine.Local().Name, own, own)},
		}
		for _, r := range replies {
			h := secrets.Compare(r.Node, own, r.Out)
			h.Down = errors.Is(r.Err, cluster.ErrNotMember)
			if r.Err != nil && !h.Down {
				h.Error = r.Err.Error()
			}
			s.Holders = append(s.Holders, h)
		}
		if maps.Equal(before, own) {
			break
		}
	}
	return s, nil
}

// mergeSecrets takes what is newer, and returns all that this node has then.
func (m *machine) mergeSecrets(theirs secrets.All) (secrets.All, error) {
	m.secrets.files.Lock()
	defer m.secrets.files.Unlock()
	changed, err := secrets.Merge(m.d.Env.FS, theirs, m.d.Conf().NamedSecrets())
	for _, name := range changed {
		m.secretChanged(name, "by another node")
	}
	if err != nil {
		return nil, err
	}
	return secrets.Load(m.d.Env.FS)
}

// secretChanged has the fence devices tried again, because their proofs were of the old value.
func (m *machine) secretChanged(name, how string) {
	m.d.Infof("the secret %s was set or removed %s", name, how)
	m.d.Loop.Post(func() {
		if conf := m.d.Conf(); slices.Contains(conf.NamedSecrets(), name) {
			m.watchHypervisors(conf)
			m.Step(fencing.PasswordChanged{})
		}
	})
}

// takeSecrets is the other side of exchangeSecrets.
func (m *machine) takeSecrets(_ context.Context, theirs *secrets.All) (any, error) {
	return m.mergeSecrets(*theirs)
}

// changeSecret commits a change that its caller has checked. Without a change, it only says who has what.
func (m *machine) changeSecret(ctx context.Context, c *secrets.Change) (any, error) {
	s, err := m.exchangeSecrets(ctx) // The change must be newer than all that the members have.
	if err != nil || *c == (secrets.Change{}) {
		return s, unixhttp.Refuse(http.StatusConflict, err)
	}
	s, err = m.commitSecret(context.WithoutCancel(ctx), *c)
	return s, unixhttp.Refuse(http.StatusConflict, err)
}

// commitSecret makes a change on this node, and gives it to the members.
func (m *machine) commitSecret(ctx context.Context, c secrets.Change) (s secrets.Inventory, err error) {
	m.secrets.files.Lock()
	err = secrets.Apply(m.d.Env.FS, m.Now(), c, daemon.UsedSecrets(m.d.Env))
	m.secrets.files.Unlock()
	if err != nil {
		return s, err
	}
	m.secretChanged(c.Name, "on this node")
	s, err = m.exchangeSecrets(ctx)
	if err != nil || s.Faults() != nil {
		m.secrets.request()
	}
	if err != nil {
		return s, fmt.Errorf("only this node has the change so far: %w", err)
	}
	return s, nil
}
