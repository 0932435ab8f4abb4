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
	// passwordID is Login.PasswordID. It is unique among the refusals.
	passwordID string
	// count is the number of refusals in a row. It is at least 1 and at most maxRefusals.
	count uint8
	// configVersion is the highest config_version with which the password was refused. A routine login sends the
	// password again only with a higher one.
	configVersion uint64
}

// refusals is a list with the most recently refused password last.
type refusals []refusal

func (all refusals) find(password string) refusal {
	if i := slices.IndexFunc(all, func(r refusal) bool { return r.passwordID == password }); i >= 0 {
		return all[i]
	}
	return refusal{passwordID: password}
}

func (all refusals) allow(w WantLogin) bool {
	r := all.find(w.PasswordID)
	return r.count == 0 || w.Urge == api.UrgeInsist ||
		r.count < maxRefusals && (w.Urge == api.UrgeCheck || w.ConfigVersion > r.configVersion)
}

// applyVerdict takes a command of kindLoginVerdict.
func (all *refusals) applyVerdict(c command) {
	r := all.find(c.passwordID)
	*all = slices.DeleteFunc(*all, func(o refusal) bool { return o.passwordID == c.passwordID })
	if !c.accepted {
		r.count, r.configVersion = min(r.count, maxRefusals-1)+1, max(r.configVersion, c.configVersion)
		*all = append(*all, r)
		*all = (*all)[max(0, len(*all)-maxPasswords):]
	}
}

// loginState holds the logins of this node.
type loginState struct {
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
	case c.kind == kindLoginVerdict:
		s.refusals.applyVerdict(c)
	case c.wantsTurn && s.loginTurn == cluster.Member{}:
		s.loginTurn = from
	case !c.wantsTurn && s.loginTurn == from:
		s.loginTurn = cluster.Member{}
	}
}

// AnyRefused reports whether a password is known to be refused.
func (c *Core) AnyRefused() bool { return len(c.state.refusals) > 0 }

func (c *Core) loginEnded(ev LoginEnded) {
	l := &c.logins
	l.waiting = slices.DeleteFunc(l.waiting, func(w WantLogin) bool { return w.ID == ev.ID })
	if l.running == ev.ID {
		l.running = 0
	}
	if ev.Verdict == api.VerdictRefused ||
		ev.Verdict == api.VerdictAccepted && c.state.refusals.find(ev.PasswordID).count > 0 {
		l.ended = append(l.ended, ev)
	}
}

// advanceLogins passes verdicts on and gives turns. A daemon keeps the turn of the cluster
// while it has logins, and does nothing while a message about them is on its way.
func (c *Core) advanceLogins() {
	l := &c.logins
	if l.running != 0 && !c.now.Before(l.runningUntil) {
		l.running = 0
	}
	if c.ready() {
		c.sendVerdicts()
	}
	if c.sent.logins == 0 {
		c.denyRefusedLogins()
	}
	if c.ready() && l.running == 0 && c.sent.logins == 0 {
		c.passTurn()
	}
	if l.running != 0 {
		c.wakeAt(l.runningUntil)
	}
}

// denyRefusedLogins answers the waiting logins whose password must not be sent again, and removes them.
func (c *Core) denyRefusedLogins() {
	var remaining []WantLogin
	for _, w := range c.logins.waiting {
		if c.state.refusals.allow(w) {
			remaining = append(remaining, w)
		} else {
			c.actions = append(c.actions, MayLogin{ID: w.ID, OK: false})
		}
	}
	c.logins.waiting = remaining
}

// passTurn gives the turn to the next login of this node, asks the group for it, or gives it back.
func (c *Core) passTurn() {
	l := &c.logins
	wanted, held := len(l.waiting) > 0, c.state.loginTurn == c.self
	switch {
	case wanted && held:
		l.running, l.runningUntil, l.waiting = l.waiting[0].ID, c.now.Add(turnLimit), l.waiting[1:]
		c.actions = append(c.actions, MayLogin{l.running, true})
	case wanted && c.state.loginTurn == cluster.Member{}, held:
		c.sent.logins++
		c.send(command{kind: kindLoginTurn, wantsTurn: wanted})
	}
}

func (c *Core) sendVerdicts() {
	for _, ev := range c.logins.ended {
		cmd := command{
			kind: kindLoginVerdict, passwordID: ev.PasswordID, configVersion: ev.ConfigVersion,
			accepted: ev.Verdict == api.VerdictAccepted,
		}
		c.sent.logins++
		c.send(cmd)
	}
	c.logins.ended = nil
}
