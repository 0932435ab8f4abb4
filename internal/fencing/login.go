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
	ID int `json:"id"`
	// Password stands for a user and a password, and does not reveal the password.
	Password string `json:"password"`
	// Config is the config_version of this node.
	Config uint64 `json:"-"`
}

type (
	// WantLogin asks for a turn. MayLogin answers it.
	WantLogin struct {
		Login
		Urge api.LoginUrge `json:"urge"`
	}
	// LoginEnded ends a turn, or the wait for it.
	LoginEnded struct {
		Login
		Verdict api.LoginVerdict `json:"verdict"`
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

// refusal is a password that was refused count times in a row, last with a config_version.
type refusal struct {
	password string
	count    uint8
	config   uint64
}

// refusals are the newest last.
type refusals []refusal

func (all refusals) find(password string) refusal {
	if i := slices.IndexFunc(all, func(r refusal) bool { return r.password == password }); i >= 0 {
		return all[i]
	}
	return refusal{password: password}
}

func (all refusals) allow(w WantLogin) bool {
	r := all.find(w.Password)
	return r.count == 0 || w.Urge == api.UrgeInsist ||
		r.count < maxRefusals && (w.Urge == api.UrgeCheck || w.Config > r.config)
}

// take takes a command of kindVerdict.
func (all *refusals) take(c command) {
	r := all.find(c.password)
	*all = slices.DeleteFunc(*all, func(o refusal) bool { return o.password == c.password })
	if !c.on {
		*all = append(*all, refusal{c.password, min(r.count, maxRefusals-1) + 1, max(r.config, c.change)})
		*all = (*all)[max(0, len(*all)-maxPasswords):]
	}
}

// logins are those of this node.
type logins struct {
	waiting []WantLogin
	// running has the turn, until then at the latest; 0 for none.
	running int
	until   time.Time
	// ended are verdicts that the others have not been told.
	ended []LoginEnded
}

// applyLogin takes the commands about logins, which any member of the group may send.
func (s *state) applyLogin(from cluster.Member, c command) {
	switch {
	case c.kind == kindVerdict:
		s.refusals.take(c)
	case c.on && s.turn == cluster.Member{}:
		s.turn = from
	case !c.on && s.turn == from:
		s.turn = cluster.Member{}
	}
}

// AnyRefused reports whether a password is known to be refused.
func (c *Core) AnyRefused() bool { return len(c.st.refusals) > 0 }

func (c *Core) loginEnded(ev LoginEnded) {
	l := &c.logins
	l.waiting = slices.DeleteFunc(l.waiting, func(w WantLogin) bool { return w.ID == ev.ID })
	if l.running == ev.ID {
		l.running = 0
	}
	if ev.Verdict == api.VerdictRefused || ev.Verdict == api.VerdictAccepted && c.st.refusals.find(ev.Password).count > 0 {
		l.ended = append(l.ended, ev)
	}
}

// advanceLogins passes verdicts on and gives turns. A daemon keeps the turn of the cluster
// while it has logins, and does nothing while a message about them is on its way.
func (c *Core) advanceLogins() {
	l := &c.logins
	if l.running != 0 && !c.now.Before(l.until) {
		l.running = 0
	}
	if c.ready() {
		c.tellVerdicts()
	}
	l.waiting = slices.DeleteFunc(l.waiting, func(w WantLogin) bool {
		refused := c.sent.logins == 0 && !c.st.refusals.allow(w)
		if refused {
			c.out = append(c.out, MayLogin{ID: w.ID})
		}
		return refused
	})
	switch wanted := len(l.waiting) > 0; {
	case !c.ready() || l.running != 0 || c.sent.logins > 0:
	case wanted && c.st.turn == c.self:
		l.running, l.until, l.waiting = l.waiting[0].ID, c.now.Add(turnLimit), l.waiting[1:]
		c.out = append(c.out, MayLogin{l.running, true})
	case wanted && c.st.turn == cluster.Member{}, !wanted && c.st.turn == c.self:
		c.sent.logins++
		c.send(command{kind: kindTurn, on: wanted})
	}
	if l.running != 0 {
		c.wake(l.until)
	}
}

func (c *Core) tellVerdicts() {
	for _, ev := range c.logins.ended {
		cmd := command{kind: kindVerdict, password: ev.Password, change: ev.Config, on: ev.Verdict == api.VerdictAccepted}
		c.sent.logins++
		c.send(cmd)
	}
	c.logins.ended = nil
}
