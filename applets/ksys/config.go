package ksys

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/settings"
	"github.com/haobox/haobox/platform"
)

// ConfigFile is the configuration of the KSYS applets.
const ConfigFile = "/etc/haobox/ksys.conf"

// SpareDir takes the long-running monitor's counts while the state directory is full or read-only. On AIX, /etc and
// /var are separate file systems.
const SpareDir = "/etc/haobox/ksys.spare"

// Policy selects how the startup monitor reads the flag file. The monitor's first call creates that file and fails,
// which makes PowerHA run the start script. Later calls pass if they find the file.
type Policy string

const (
	// PolicyPaper counts any fresh flag file as a success, as IBM's paper "Achieving KSYS high availability through
	// IBM PowerHA" does.
	PolicyPaper Policy = "paper"
	// PolicyStrict counts only a flag file that a successful start script has marked.
	PolicyStrict Policy = "strict"
)

// These say what the stop script does to the KSYS daemon.
const (
	StopModeStop    = "stop"
	StopModeRestart = "restart"
	StopModeNone    = "none"
)

// defaultPath is the only place commands are looked up in; an inherited PATH
// is never used by programs that PowerHA starts as root.
const defaultPath = "/usr/bin:/usr/sbin:/usr/es/sbin/cluster/utilities:/usr/es/sbin/cluster/sbin:" +
	"/opt/rsct/bin:/usr/sbin/rsct/bin:/opt/IBM/ksys"

// Config is the configuration of the status command, and of the four scripts that PowerHA calls: the startup monitor,
// the start script, the long-running monitor and the stop script. The "leader" is the group leader of IBM's cluster
// infrastructure RSCT. KSYS is in charge only on that node.
type Config struct {
	// StateDir holds the flag file, the lock, and the counts of the long-running monitor.
	StateDir string
	// Path are the folders with the system's commands.
	Path []string
	// Node overrides the host name; "" means the host name.
	Node   string
	Policy Policy
	// FlagMaxAge is the age from which a flag file is stale.
	FlagMaxAge time.Duration
	// StopMode is stop, restart or none.
	StopMode string
	// AssumeLocal goes on as the leader when the leader is unknown. It gives
	// up the protection against two leaders.
	AssumeLocal bool
	// LeaderConfirm is how long the start script waits before it asks again whether another node is really the leader.
	// With 0, it asks only once.
	LeaderConfirm time.Duration
	// UnknownTolerance is how many consecutive unknown results the
	// long-running monitor forgives.
	UnknownTolerance int
	// DeepProbe makes a check ask the daemon itself, and not only whether its process is running.
	DeepProbe bool
	// HangChecks is the number of consecutive unanswered checks after which an
	// idle daemon counts as hung. BusyChecks is that for one that keeps working.
	HangChecks, BusyChecks int
}

// DefaultConfig returns the built-in values.
func DefaultConfig() Config {
	return Config{
		StateDir: "/var/ksys/run", Path: strings.Split(defaultPath, ":"), Policy: PolicyPaper,
		FlagMaxAge: 900 * time.Second, StopMode: StopModeStop, LeaderConfirm: 5 * time.Second,
		UnknownTolerance: 1, DeepProbe: true, HangChecks: 3, BusyChecks: 1200,
	}
}

// ReadConfig returns the built-in values, changed by ConfigFile if only root
// can write to it. Environment variables are ignored, because the caller controls them and the scripts run as root. A
// faulty line changes nothing. The Config is usable despite the faults, because a monitor must always give an answer.
func ReadConfig(env platform.Env, m Machine) (c Config, faults []error) {
	text, err := m.ReadTrusted(env.FS.Path(ConfigFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return DefaultConfig(), []error{fmt.Errorf("configuration ignored: %w", err)}
	}
	return ParseConfig(string(text), m.Exists)
}

// ParseConfig is ReadConfig for a text.
func ParseConfig(text string, exists func(dir string) bool) (Config, []error) {
	c := DefaultConfig()
	faults := settings.Read(ConfigFile, []byte(text), func(key, value string) error {
		// Without any command, the stop script would fail, and put the group in ERROR.
		if key == "path" && !slices.ContainsFunc(strings.Split(value, ":"), exists) {
			return errors.New("none of these directories exists")
		}
		return c.set(key, value)
	})
	return c, faults
}

// set changes a setting. After an error, c is unchanged.
func (c *Config) set(key, value string) error {
	if words := choices(key); words != nil {
		value = strings.ToLower(value)
		if last := len(words) - 1; !slices.Contains(words, value) {
			return fmt.Errorf("must be %s or %s", strings.Join(words[:last], ", "), words[last])
		}
	}
	switch key {
	case "policy":
		c.Policy = Policy(value)
	case "flag_max_age":
		return setSeconds(&c.FlagMaxAge, value, 1, 86400)
	case "leader_confirm":
		return setSeconds(&c.LeaderConfirm, value, 0, 15)
	case "stop_mode":
		c.StopMode = value
	case "leader_unknown":
		c.AssumeLocal = value == "assume-local"
	case "unknown_tolerance":
		return setCount(&c.UnknownTolerance, value, 0, 100)
	case "hang_checks":
		return setCount(&c.HangChecks, value, 2, 10000) // It takes two checks to see work.
	case "busy_checks":
		return setCount(&c.BusyChecks, value, 2, 10000)
	case "deep_probe":
		c.DeepProbe = value == "yes"
	default:
		return c.setLocation(key, value)
	}
	return nil
}

// choices returns the words that a key allows, or nil if it takes other values.
func choices(key string) []string {
	return map[string][]string{
		"policy":         {string(PolicyPaper), string(PolicyStrict)},
		"stop_mode":      {StopModeStop, StopModeRestart, StopModeNone},
		"leader_unknown": {"fail", "assume-local"},
		"deep_probe":     {"yes", "no"},
	}[key]
}

// setLocation changes a setting that names directories or a host.
func (c *Config) setLocation(key, value string) error {
	switch key {
	case "statedir":
		if !path.IsAbs(value) {
			return errors.New("must be an absolute path")
		}
		c.StateDir = path.Clean(value)
	case "path":
		dirs := strings.Split(value, ":")
		for _, d := range dirs {
			if !path.IsAbs(d) {
				return errors.New("must be absolute paths joined by colons")
			}
		}
		c.Path = dirs
	case "node":
		if value == "" || strings.ContainsAny(value, " \t=") {
			return errors.New("must be a host name")
		}
		c.Node = value
	default:
		return errors.New("no such key")
	}
	return nil
}

func setCount(to *int, value string, low, high int) error {
	n, err := strconv.Atoi(value)
	inRange := n >= low && n <= high
	if err != nil || !inRange {
		return fmt.Errorf("must be a number from %d to %d", low, high)
	}
	*to = n
	return nil
}

func setSeconds(to *time.Duration, value string, low, high int) error {
	n, err := strconv.Atoi(value)
	inRange := n >= low && n <= high
	if err != nil || !inRange {
		return fmt.Errorf("must be a number of seconds from %d to %d", low, high)
	}
	*to = time.Duration(n) * time.Second
	return nil
}
