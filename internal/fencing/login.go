package fencing

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// RACF commonly revokes a user after three wrong passwords in a row, and then nobody can
// be fenced. So logins that can wait take turns in the whole cluster, and all nodes hear
// of a refusal before the next turn. Fencing does not ask. See docs/adr/0059.

const (
	// maxRefusals is how often one password is sent in vain, unless a person insists.
	maxRefusals = 2
	// maxPasswords is how many refused passwords are remembered. Ours.
	maxPasswords = 16
	// turnLimit is how long a login may keep the others waiting. Ours: an agent's default
	// limits for a connection and an answer are shorter together.
	turnLimit = 15 * time.Second
)

// Login is a login at a fence device.
type Login struct {
	// ID names it on this node; 0 is one that had no turn.
	ID int
	// PasswordID stands for a user and a password, and does not reveal the password.
	PasswordID string
	// ConfigVersion is the config_version of this node.
	ConfigVersion uint64
}

type (
	// WantLogin asks for a turn. MayLogin answers it.
	WantLogin struct {
		Login
		Urge api.LoginUrge
	}
	// LoginEnded ends a turn, or the wait for it.
	LoginEnded struct {
		Login
		Verdict api.LoginVerdict
	}
	// MayLogin gives a turn if OK. Otherwise the password was refused, and must not be sent.
	MayLogin struct {
		ID int
		OK bool
	}
)

func (WantLogin) event()  {}
func (LoginEnded) event() {}
func (MayLogin) action()  {}

// refusal is the replicated record of a password whose last login was refused. An accepted login removes it.
type refusal struct {
	// PasswordID is Login.PasswordID. It is unique among the refusals.
	PasswordID string `cbor:"1,keyasint,omitempty"`
	// Count is the number of refusals in a row. It is at least 1 and at most maxRefusals.
	Count uint8 `cbor:"2,keyasint,omitempty"`
	// ConfigVersion is the highest config_version with which the password was refused. A routine login sends the
	// password again only with a higher one.
	ConfigVersion uint64 `cbor:"3,keyasint,omitempty"`
}

// refusals is a list with the most recently refused password last.
type refusals []refusal

func (all refusals) find(password string) refusal {
	if i := slices.IndexFunc(all, func(r refusal) bool { return r.PasswordID == password }); i >= 0 {
		return all[i]
	}
	return refusal{PasswordID: password}
}

func (all refusals) allow(w WantLogin) bool {
	r := all.find(w.PasswordID)
	return r.Count == 0 || w.Urge == api.UrgeInsist ||
		r.Count < maxRefusals && (w.Urge == api.UrgeCheck || w.ConfigVersion > r.ConfigVersion)
}

// applyVerdict takes a command of kindLoginVerdict.
func (all *refusals) applyVerdict(c command) {
	r := all.find(c.PasswordID)
	*all = slices.DeleteFunc(*all, func(o refusal) bool { return o.PasswordID == c.PasswordID })
	if !c.Accepted {
		r.Count, r.ConfigVersion = min(r.Count, maxRefusals-1)+1, max(r.ConfigVersion, c.ConfigVersion)
		*all = append(*all, r)
		*all = (*all)[max(0, len(*all)-maxPasswords):]
	}
}

// loginGate lets the logins of this node take turns with those of all other nodes.
//
// At most one of its logins is running, and only while this daemon has the turn in the state. It gives no turn while a
// verdict of its own is on its way, so each login knows of all earlier refusals. A turn ends after turnLimit.
type loginGate struct {
	*link

	// waiting are the logins that wait for the turn, oldest first.
	waiting []WantLogin
	// running is the ID of the login that has the turn, or 0.
	running int
	// runningUntil is when that login loses the turn.
	runningUntil time.Time
	// ended are the verdicts that this node has not sent to the group yet.
	ended []LoginEnded
}

// applyLogin takes the commands about logins, which any member of the group may send.
func (s *state) applyLogin(from cluster.Member, c command) {
	switch {
	case c.Kind == kindLoginVerdict:
		s.Refusals.applyVerdict(c)
	case c.WantsTurn && s.LoginTurn == cluster.Member{}:
		s.LoginTurn = from
	case !c.WantsTurn && s.LoginTurn == from:
		s.LoginTurn = cluster.Member{}
	}
}

// AnyRefused reports whether a password is known to be refused.
func (lk *link) AnyRefused() bool { return len(lk.state.Refusals) > 0 }

// wantLogin queues a login for the turn.
func (lg *loginGate) wantLogin(ev WantLogin) { lg.waiting = append(lg.waiting, ev) }

// loginEnded ends the turn of a login, and queues its verdict if that is news for the group.
func (lg *loginGate) loginEnded(ev LoginEnded) {
	lg.waiting = slices.DeleteFunc(lg.waiting, func(w WantLogin) bool { return w.ID == ev.ID })
	if lg.running == ev.ID {
		lg.running = 0
	}
	if ev.Verdict == api.VerdictRefused ||
		ev.Verdict == api.VerdictAccepted && lg.state.Refusals.find(ev.PasswordID).Count > 0 {
		lg.ended = append(lg.ended, ev)
	}
}

// advance passes verdicts on and gives turns. A daemon keeps the turn of the cluster
// while it has logins, and does nothing while a message about them is on its way.
func (lg *loginGate) advance() {
	if lg.running != 0 && !lg.now.Before(lg.runningUntil) {
		lg.running = 0
	}
	if lg.ready() {
		lg.sendVerdicts()
	}
	if lg.sent.logins == 0 {
		lg.denyRefusedLogins()
	}
	if lg.ready() && lg.running == 0 && lg.sent.logins == 0 {
		lg.passTurn()
	}
	if lg.running != 0 {
		lg.wakeAt(lg.runningUntil)
	}
}

// denyRefusedLogins answers the waiting logins whose password must not be sent again, and removes them.
func (lg *loginGate) denyRefusedLogins() {
	var remaining []WantLogin
	for _, w := range lg.waiting {
		if lg.state.Refusals.allow(w) {
			remaining = append(remaining, w)
		} else {
			lg.do(MayLogin{ID: w.ID, OK: false})
		}
	}
	lg.waiting = remaining
}

// passTurn gives the turn to the next login of this node, asks the group for it, or gives it back.
func (lg *loginGate) passTurn() {
	wanted, held := len(lg.waiting) > 0, lg.state.LoginTurn == lg.self
	switch {
	case wanted && held:
		lg.running, lg.runningUntil, lg.waiting = lg.waiting[0].ID, lg.now.Add(turnLimit), lg.waiting[1:]
		lg.do(MayLogin{lg.running, true})
	case wanted && lg.state.LoginTurn == cluster.Member{}, held:
		lg.sent.logins++
		lg.send(command{Kind: kindLoginTurn, WantsTurn: wanted})
	}
}

// sendVerdicts tells the group which passwords were refused or accepted.
func (lg *loginGate) sendVerdicts() {
	for _, ev := range lg.ended {
		cmd := command{
			Kind: kindLoginVerdict, PasswordID: ev.PasswordID, ConfigVersion: ev.ConfigVersion,
			Accepted: ev.Verdict == api.VerdictAccepted,
		}
		lg.sent.logins++
		lg.send(cmd)
	}
	lg.ended = nil
}
