package fencing

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func typo(id int, config uint64) Login {
	return Login{ID: id, PasswordID: "typo", ConfigVersion: config}
}

// TestLogin_Refused: one login of all tries a password. Who may try it again, and how often?
func TestLogin_Refused(t *testing.T) {
	t.Parallel()
	for name, second := range map[string]WantLogin{
		"a check": {typo(4, 2), api.UrgeCheck}, "a new configuration": {Login: typo(4, 3)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 2)
			r.tellAll(WantLogin{Login: typo(1, 2)}, WantLogin{Login: typo(2, 2)})
			r.want("1: login 1")
			r.tell(1, LoginEnded{typo(1, 2), api.VerdictRefused})
			r.want("1: no login 2", "2: no login 1", "2: no login 2")

			r.quit(2, cluster.Left)
			r.boot(2)
			r.tell(2, WantLogin{Login: typo(3, 2)})
			r.want("2: no login 3")
			r.tellAll(second)
			r.tell(1, LoginEnded{second.Login, api.VerdictRefused})
			r.want("1: login 4", "2: no login 4")

			right := Login{ID: 5, PasswordID: "right"}
			r.tell(2, WantLogin{Login: right})
			r.tell(2, LoginEnded{right, api.VerdictAccepted})
			r.tell(2, WantLogin{typo(6, 9), api.UrgeCheck})
			r.want("2: login 5", "2: no login 6")

			r.tell(2, WantLogin{typo(7, 2), api.UrgeInsist})
			r.tell(2, LoginEnded{typo(7, 2), api.VerdictAccepted})
			r.tell(1, WantLogin{Login: typo(8, 2)})
			r.want("2: login 7", "1: login 8")
		})
	}
}

// TestLogin_Turn: whatever becomes of a login, the next one gets its turn.
func TestLogin_Turn(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(r *rig){
		"it is accepted":   func(r *rig) { r.tell(1, LoginEnded{typo(1, 1), api.VerdictAccepted}) },
		"it has no answer": func(r *rig) { r.tell(1, LoginEnded{Login: typo(1, 1)}) },
		"it never ends":    func(r *rig) { r.wait(turnLimit) },
		"its daemon dies":  func(r *rig) { r.quit(1, cluster.Died) },
		"a message is lost": func(r *rig) {
			r.still = true
			r.tell(1, LoginEnded{Login: typo(1, 1)})
			r.drop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3)
			r.tellAll(WantLogin{Login: typo(1, 1)})
			r.tell(2, LoginEnded{Login: typo(1, 1)}) // it gives up
			r.want("1: login 1")
			end(r)
			r.want("3: login 1")
		})
	}
}

// TestLogin_Bounded: a snapshot with many refused passwords can still be read.
func TestLogin_Bounded(t *testing.T) {
	t.Parallel()
	var s state
	for i := range maxPasswords + 1 {
		s.Refusals.applyVerdict(command{PasswordID: fmt.Sprint(i)})
	}
	if got, err := decodeState(s.encode()); err != nil || got.Refusals[0].PasswordID != "1" {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestLogin_WaitsForItsVerdict: other messages that come first do not let a refused password out again.
func TestLogin_WaitsForItsVerdict(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.tell(1, WantLogin{Login: typo(1, 1)})
	r.tell(1, WantLogin{Login: typo(2, 1)})
	r.still = true
	r.tell(2, LoginEnded{Login{PasswordID: "other"}, api.VerdictRefused})
	r.tell(1, Weight{Weight: 1})
	r.tell(1, LoginEnded{typo(1, 1), api.VerdictRefused})
	r.resume()
	r.want("1: login 1", "1: no login 2")
}

func TestLogin_TurnOutlastsAnotherDaemon(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.tellAll(WantLogin{Login: typo(1, 1)})
	r.quit(3, cluster.Left)
	r.want("1: login 1")
}
