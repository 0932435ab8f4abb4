// This file has the formats of two state files. The flag file tells the startup monitor that it has already made
// PowerHA run the start script on this node. A leftover flag file would make PowerHA skip that script, so the file
// records its node, boot and time. The counter file is what the long-running monitor remembers between two calls.

package ksys

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FlagState is the progress of the start on this node.
type FlagState string

// The states of the flag file. The startup monitor sets the first, and the start script one of the others.
const (
	FlagRequested FlagState = "requested" // The start script has not finished.
	FlagStarted   FlagState = "started"   // It has succeeded.
	FlagRejected  FlagState = "rejected"  // It has found that another node is the KSYS group leader.
	FlagFailed    FlagState = "failed"    // It has failed for another reason.
)

// flagMagic is the first line of a flag file that we wrote.
const flagMagic = "haobox-ksys 1"

// futureTolerance is how far in the future a flag may have been created. Our choice:
// more than any clock correction that is not a jump.
const futureTolerance = time.Minute

// Flag is the content of the flag file.
type Flag struct {
	Node    string
	State   FlagState
	Created time.Time
	// Boot is the boot id, "-" if this system has none.
	Boot string
	PID  int
}

// Encode returns the file's content.
func (f Flag) Encode() []byte {
	return fmt.Appendf(nil, "%s\nnode=%s\nstate=%s\ncreated=%s\nboot=%s\npid=%d\n",
		flagMagic, f.Node, f.State, f.Created.UTC().Format(time.RFC3339), f.Boot, f.PID)
}

// ParseFlag reads a flag file. An empty file, or one without our first line,
// is what a plain "touch" in a shell script leaves: requested, with the time
// of the file, no node and no boot id. ok is false when the first line is
// ours but the rest is not whole.
func ParseFlag(data []byte, changed time.Time) (f Flag, ok bool) {
	lines := strings.Split(string(data), "\n")
	if lines[0] != flagMagic {
		return Flag{State: FlagRequested, Created: changed}, true
	}
	values := map[string]string{}
	for _, line := range lines[1:] {
		key, value, _ := strings.Cut(line, "=")
		if value == "" || !slices.Contains([]string{"node", "state", "created", "boot", "pid"}, key) {
			continue
		}
		if values[key] != "" {
			return Flag{}, false
		}
		values[key] = value
	}
	created, badTime := time.Parse(time.RFC3339, values["created"])
	pid, badPID := strconv.Atoi(values["pid"])
	f = Flag{Node: values["node"], State: FlagState(values["state"]), Created: created, Boot: values["boot"], PID: pid}
	knownState := slices.Contains([]FlagState{FlagRequested, FlagStarted, FlagRejected, FlagFailed}, f.State)
	if badTime != nil || badPID != nil {
		return f, false
	}
	hasOrigin := f.Node != "" && f.Boot != ""
	return f, knownState && hasOrigin
}

// FlagVerdict is the startup monitor's judgement of a flag file.
type FlagVerdict int

// The verdicts.
const (
	// FlagAbsent means that there is no flag file.
	FlagAbsent FlagVerdict = iota
	// FlagFresh means that the file was made recently, on this node and since it booted.
	FlagFresh
	// FlagStale means that the file is left over from another node, boot or time. It must not make PowerHA skip
	// the start script, because the daemon would then go on with an old configuration.
	FlagStale
	// FlagUnsafe means that another user could have made the file.
	FlagUnsafe
)

// String returns the word used in messages.
func (v FlagVerdict) String() string {
	return [...]string{"absent", "fresh", "stale", "unsafe"}[v]
}

// JudgeFlag decides whether a flag file is fresh or stale. data and changed are its content and its modification time.
// node and boot describe this machine, and boot is "-" if it has no boot id. why says what makes the file stale.
func JudgeFlag(
	data []byte, changed time.Time, node, boot string, now time.Time, maxAge time.Duration,
) (v FlagVerdict, s FlagState, why string) {
	f, ok := ParseFlag(data, changed)
	age := now.Sub(f.Created)
	bootsAreKnown := f.Boot != "" && f.Boot != "-" && boot != "-"
	switch {
	case !ok:
		return FlagStale, "", "incomplete"
	case f.Node != "" && !SameHost(f.Node, node):
		return FlagStale, f.State, "of node " + f.Node
	case bootsAreKnown && f.Boot != boot:
		return FlagStale, f.State, "from another boot"
	case age > maxAge:
		return FlagStale, f.State, fmt.Sprintf("%.0f s old", age.Seconds())
	case age < -futureTolerance:
		return FlagStale, f.State, fmt.Sprintf("%.0f s in the future", -age.Seconds())
	}
	return FlagFresh, f.State, ""
}

// Counter is the long-running monitor's memory between two calls.
type Counter struct {
	// Unknown is the number of consecutive results that proved nothing.
	Unknown int `json:"unknown"`
	// Verdict is the monitor's last result, such as "OK" or "FAIL". Logged is when it last went to the log, in Unix
	// seconds.
	Verdict string `json:"verdict"`
	Logged  int64  `json:"logged"`
	// Good is the number of good checks since the last failure, up to stableChecks.
	Good int `json:"good"`
	// GoodAt is the time of the last of them, in Unix seconds.
	GoodAt int64 `json:"good_at"`
	// Hangs is the number of processes that were taken for hung since the daemon last answered.
	Hangs int `json:"hangs"`
	// Starts is how often the monitor has started the daemon since the last good check.
	Starts int `json:"starts"`
	// Loaded is the short name of the group leader whose daemon was last started as such, or noneLoaded. It is "" if
	// that is unknown; the daemon is then trusted.
	Loaded string `json:"loaded"`
	// Alerted is when the monitor last wrote to AIX's error log, in Unix seconds, or 0 after a good check.
	Alerted int64   `json:"alerted"`
	Silence Silence `json:"silence"`
}

// Encode returns the file's content.
func (c Counter) Encode() []byte {
	data, _ := json.Marshal(c) // Plain data cannot fail.
	return append(data, '\n')
}

// ParseCounter reads the file. It returns the zero value for one that is damaged or has negative counts.
func ParseCounter(data []byte) Counter {
	var c Counter
	if json.Unmarshal(data, &c) != nil {
		return Counter{}
	}
	if min(c.Unknown, c.Good, c.Silence.Checks, c.Silence.Idle) < 0 {
		return Counter{}
	}
	return c
}
