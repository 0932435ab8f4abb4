package agentproto

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/platform"
)

// A hypervisor may execute a request long after its client has given up. If the guest was switched on meanwhile, an
// old "off" hits its next boot. So the agents of a machine record their power requests, and switch no guest on while
// an "off" may still be executed.

const (
	// DeferOn is the option by which fenced takes over the "on" of a reboot, if that has to wait.
	DeferOn = "defer_on"
	// OpenOff is the option by which fenced says for how many seconds the "off" of another node may still be executed.
	OpenOff = "open_off"
	// HoldLimit bounds the wait for open requests, to which other agents may keep adding. Our choice: it is longer
	// than an exchange of 60 s and fence.RequestLifetime together.
	HoldLimit = 2 * time.Minute
	// holdPoll is how often an agent looks whether the open requests have ended. Our choice.
	holdPoll = 250 * time.Millisecond
	// ledgerDir has a symbolic link for each open request. Its target is a linkTarget in JSON.
	ledgerDir = "/run/haobox/fence-requests"
)

// ErrOnDeferred means that a reboot has left the guest off, and that another run will switch it on.
var ErrOnDeferred = errors.New("the node will be switched on later, so that the recovery need not wait for that")

// Ledger knows the open power requests: those that were sent and may still be executed. It is safe for concurrent use.
type Ledger struct {
	// Now reads the clock.
	Now func() time.Time
	// files is shared with the other agents. It is nil if there are none.
	files platform.FS
	// dir has the links.
	dir string
	// foreignUntil is until when an "off" from another node may still be executed, according to the option OpenOff.
	foreignUntil time.Time

	mu sync.Mutex
	// own has the requests of this process, which count even if it cannot write to files.
	own []*openRequest
}

// openRequest is an entry of a Ledger.
type openRequest struct {
	// key names the action and the guest. link is "" without files.
	key, link string
	until     time.Time
}

// linkTarget says when a request was recorded, and for how long it counts from then. Stamp is the uptime, which a
// change of the time of day does not affect.
type linkTarget struct {
	Stamp    uptime.Stamp  `json:"stamp"`
	Time     time.Time     `json:"time"`
	Lifetime time.Duration `json:"lifetime_ns"`
}

// NewLedger returns the ledger of this machine, for an agent with these options.
func NewLedger(env platform.Env, v *Values) *Ledger {
	foreignUntil := env.Clock.Now().Add(v.Duration(OpenOff))
	return &Ledger{Now: env.Clock.Now, files: env.FS, dir: ledgerDir, foreignUntil: foreignUntil}
}

// requestKey returns the prefix of the links for an action on a guest. It leaves out the address of the hypervisor,
// because several addresses and several devices can reach one guest.
func requestKey(action, guest string) string { return action + "," + url.QueryEscape(guest) + "," }

// Begin records a request before it is sent. action is Off or On, and limit is how long the agent will wait for the
// answer. Call end after that wait, with true if the fate of the request is unknown. Such a request stays open for
// fence.RequestLifetime more. If the agent is killed and never calls end, it stays open for that long after limit.
func (l *Ledger) Begin(action, guest string, limit time.Duration) (end func(open bool)) {
	r := &openRequest{key: requestKey(action, guest)}
	if l.files != nil {
		r.link = path.Join(l.dir, r.key+rand.Text())
	}
	l.record(r, limit+fence.RequestLifetime)
	return func(open bool) {
		if open {
			l.record(r, fence.RequestLifetime)
		} else {
			l.record(r, 0)
		}
	}
}

// Note keeps a fact about a guest for a time, also for later agents, and [Ledger.Remaining] finds it by its topic. It
// replaces an earlier note on that topic, and the lifetime 0 removes that.
func (l *Ledger) Note(topic, guest string, lifetime time.Duration) {
	r := &openRequest{key: requestKey(topic, guest)}
	if l.files != nil {
		r.link = path.Join(l.dir, r.key)
	}
	l.mu.Lock()
	l.own = slices.DeleteFunc(l.own, func(o *openRequest) bool { return o.key == r.key })
	l.mu.Unlock()
	l.record(r, lifetime)
}

// record says for how long a request counts from now on, and ends it with 0. It ignores the errors of the file system:
// fencing must go on even if nothing can be written, as for a user who is not root, and a link that stays expires.
func (l *Ledger) record(r *openRequest, lifetime time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.until = l.Now().Add(lifetime)
	l.own = slices.DeleteFunc(l.own, func(o *openRequest) bool { return o == r })
	if lifetime > 0 {
		l.own = append(l.own, r)
	}
	switch {
	case l.files == nil:
		return
	case lifetime == 0:
		_ = l.files.Remove(r.link)
	default: // The link is replaced by a rename, so that another agent never finds it missing.
		_ = l.files.MkdirAll(l.dir, 0o755)
		target, _ := json.Marshal(linkTarget{uptime.Now(l.files), l.Now(), lifetime}) // These types cannot fail.
		// An agent that was killed may have left it, with an old time.
		_ = l.files.Remove(r.link + ".new")
		_ = l.files.Symlink(string(target), r.link+".new")
		_ = l.files.Rename(r.link+".new", r.link)
	}
}

// Remaining returns for how long a request with the action Off or On may still be executed for a guest, or 0.
func (l *Ledger) Remaining(action, guest string) (longest time.Duration) {
	now, key := l.Now(), requestKey(action, guest)
	if action == Off {
		longest = max(l.foreignUntil.Sub(now), 0)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.own {
		if r.key == key {
			longest = max(longest, r.until.Sub(now))
		}
	}
	if l.files == nil {
		return longest
	}
	entries, _ := l.files.ReadDir(l.dir) // Without the folder, nothing was recorded.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), key) {
			longest = max(longest, l.readLink(path.Join(l.dir, e.Name()), now))
		}
	}
	return longest
}

// readLink returns for how long the request of a link still counts. It removes a link that has expired, and the result
// is then 0 or less.
func (l *Ledger) readLink(link string, now time.Time) time.Duration {
	text, err := l.files.Readlink(link)
	if err != nil { // Its request has just ended.
		return 0
	}
	var t linkTarget
	_ = json.Unmarshal([]byte(text), &t) // A damaged one has no lifetime.
	remaining := t.Lifetime - t.Stamp.Age(l.files, t.Time, now)
	if remaining <= 0 {
		_ = l.files.Remove(link)
	}
	return remaining
}

// HoldNotice says why a guest is not switched on yet. remaining is the result of [Ledger.Remaining].
func HoldNotice(guest string, remaining time.Duration) string {
	return fmt.Sprintf("waiting up to %v before switching %s on, because an earlier request may still switch it off",
		phrase.Duration(remaining.Round(time.Second)), guest)
}

// AwaitOn returns nil when a guest may be switched on. With deferOn, it returns ErrOnDeferred instead of waiting.
func (l *Ledger) AwaitOn(ctx context.Context, clock platform.Clock, log *Log, guest string, deferOn bool) error {
	for waited := time.Duration(0); ; waited += holdPoll {
		switch remaining := l.Remaining(Off, guest); {
		case remaining == 0:
			return nil
		case deferOn:
			return ErrOnDeferred
		case waited >= HoldLimit:
			return errors.New("earlier requests may still switch it off; switch it on later")
		case waited == 0:
			log.Notice(HoldNotice(guest, remaining))
		}
		if err := clock.Sleep(ctx, holdPoll); err != nil {
			return fmt.Errorf("wait for an earlier request to switch it off: %w", err)
		}
	}
}
