// This file keeps Pacemaker from having a device's user locked out. RACF commonly does that at the third wrong
// password in a row, and Pacemaker repeats a failed agent at once. Under fenced, the daemon keeps this count.

package agentproto

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform"
)

const (
	// RejectionPause is how long a fencing does without a rejected password, which may become valid again.
	// Our choice: Pacemaker's default for looking at the cluster again.
	RejectionPause = 15 * time.Minute
	// noteRejected is the ledger's topic for such a password. The note outlasts any wait for an administrator.
	noteRejected  = "rejected"
	rejectionLife = 365 * 24 * time.Hour
	// rejectionDir has a copy of each such note. It outlasts a boot, as the device's count does.
	rejectionDir = "/var/lib/haobox/rejected-passwords"
	// diskWait is how long an agent waits for that folder: a disk that hangs must not hold a fencing up. Our choice.
	diskWait = time.Second
)

// PasswordID names a user and a password. The ID goes over the network, so it has only 16 bits of a checksum: too few
// to find the password by guessing.
func PasswordID(user, password string) string {
	sum := sha256.Sum256([]byte(password))
	return fmt.Sprintf("%s/%x", user, sum[:2])
}

// Login is an action of an agent that sends a password to the addresses in the option ip.
type Login struct {
	Action, PasswordID string
	Values             *Values
	Log                *Log
}

// Run returns the exit status of do, unless Pacemaker would send a rejected password again. A monitor never does that,
// and other actions do it once after RejectionPause. A run by hand always does, and its success ends the rejection.
func (l Login) Run(env platform.Env, do func() int) int {
	if env.Getenv(CauseVariable) != "" { // fenced is the caller.
		return do()
	}
	key := l.PasswordID + "@" + l.Values.Text("ip")
	look := func(ledger *Ledger) time.Duration { return ledger.Remaining(noteRejected, key) }
	note := func(lifetime time.Duration) {
		l.inBothLedgers(env, func(ledger *Ledger) time.Duration {
			ledger.Note(noteRejected, key, lifetime)
			return 0
		})
	}
	remaining := l.inBothLedgers(env, look)
	rejected, age := remaining > 0 && UnderPacemaker(env), rejectionLife-remaining
	if rejected && (l.Action == Monitor || age < RejectionPause) {
		// Pacemaker cuts a longer line.
		l.Log.Fail(0, LoginDenied.String(), "the device has rejected this password, so it is not sent again; "+
			"change it, or run the agent by hand with the same options; then clean the device up")
		return ExitFailed
	}
	status := do()
	switch {
	case status != ExitFailed && remaining > 0:
		note(0)
	case status == ExitFailed && UnderPacemaker(env) && l.Log.cause.Has(fence.PasswordRefused):
		note(rejectionLife)
	}
	return status
}

// inBothLedgers calls f for the ledger in /run, which also works with a full disk, and for that in rejectionDir. It
// returns the larger result.
func (l Login) inBothLedgers(env platform.Env, f func(*Ledger) time.Duration) time.Duration {
	inMemory, onDisk := f(NewLedger(env, l.Values)), make(chan time.Duration, 1)
	go func() { onDisk <- f(&Ledger{Now: env.Clock.Now, files: env.FS, dir: rejectionDir}) }()
	late, stop := platform.AfterLimit(env.Clock, diskWait)
	defer stop()
	select {
	case d := <-onDisk:
		return max(inMemory, d)
	case <-late:
		return inMemory
	}
}
