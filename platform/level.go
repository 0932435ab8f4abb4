package platform

import (
	"log/slog"
	"strings"
)

// The eight levels of syslog(3), as levels of slog. This is their only
// definition: cluster.conf, clulog(8), the agents' ocf_log, the journal and
// syslog all go by it.
const (
	LevelEmerg   = slog.LevelError + 12
	LevelAlert   = slog.LevelError + 8
	LevelCrit    = slog.LevelError + 4
	LevelErr     = slog.LevelError
	LevelWarning = slog.LevelWarn
	LevelNotice  = slog.LevelInfo + 2
	LevelInfo    = slog.LevelInfo
	LevelDebug   = slog.LevelDebug
)

// levels is indexed by the severity of syslog(3). The first word of each is its name there. cluster.conf and shell
// agents also use the others.
var levels = [...]struct {
	level slog.Level
	words []string
}{
	{LevelEmerg, []string{"emerg"}},
	{LevelAlert, []string{"alert"}},
	{LevelCrit, []string{"crit"}},
	{LevelErr, []string{"err", "error"}},
	{LevelWarning, []string{"warning", "warn"}},
	{LevelNotice, []string{"notice", "note"}},
	{LevelInfo, []string{"info"}},
	{LevelDebug, []string{"debug"}},
}

// Severity is the number that syslog(3) gives a level: 0 is emerg, 7 is debug. A level between two of the eight
// counts as the less severe one.
func Severity(l slog.Level) int {
	for n, x := range levels {
		if l >= x.level {
			return n
		}
	}
	return len(levels) - 1
}

// LevelName returns the syslog(3) name of a level: "emerg" to "debug".
func LevelName(l slog.Level) string { return levels[Severity(l)].words[0] }

// ParseLevel finds the level of a word ("err", "warning", in any case) or of a
// severity ("3").
func ParseLevel(s string) (l slog.Level, ok bool) {
	for n, x := range levels {
		if len(s) == 1 && int(s[0]) == '0'+n {
			return x.level, true
		}
		for _, w := range x.words {
			if strings.EqualFold(s, w) {
				return x.level, true
			}
		}
	}
	return LevelInfo, false
}
