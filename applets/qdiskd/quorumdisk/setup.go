// This file turns the element quorumd of cluster.conf into the settings of qdiskd, at a start and after a change.
//
// "The original" is the qdiskd of Red Hat's cluster suite, whose log lines this file keeps. The token is corosync's
// timeout for a silent node. TKO is the number of heartbeats on the disk that a node may miss. A heuristic is a
// program that tests whether a node is fit to run services. In master-wins mode, only the master casts the disk's
// votes.

package quorumdisk

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
)

// minToken is the shortest token timeout that cluster.conf may set with a quorum disk, as in the original (qdisk(5)).
const minToken = 10 * time.Second

// Setup holds the settings of qdiskd.
type Setup struct {
	Config
	Device, Label string
	// Name is what the cluster calls the device.
	Name       string
	StatusFile string
	Scheduler  string
	Priority   int
	Heuristics []Heuristic
	// HeuristicPause is added to the limit of a heuristic that may have to wait for a disk. It is 0 unless
	// cluster.conf sets max_pause, because a heuristic that hangs for the network would count that much later.
	HeuristicPause time.Duration
	// WatchdogPath and WatchdogTimeout are as cluster.conf has them. Config.Watchdog starts with that timeout too, but
	// is then replaced by the one that the device has accepted.
	WatchdogPath    string
	WatchdogTimeout time.Duration
	// RunFlags are the settings as the bits that the original logs. Reloaded also reads flagAutoWins from them.
	RunFlags uint32
}

// Run flags of the original.
const (
	flagReboot     = 0x1
	flagStopCman   = 0x2
	flagParanoid   = 0x8
	flagAllowKill  = 0x10
	flagUptime     = 0x20
	flagLabel      = 0x40
	flagIOTimeout  = 0x80
	flagMasterWins = 0x100
	flagAutoVotes  = 0x200 // cluster.conf does not set the votes of the disk.
	flagAutoWins   = 0x400 // Master-wins mode is on by default, and not because cluster.conf says so.
)

// maxName is the longest name of a device in votequorum.
const maxName = 254

// Prepare returns a node's Setup, and the lines to log about it. The error is the reason not to start; the lines are
// returned then too. The caller must set Incarnation, Run and Boot, which identify this run of the daemon.
func Prepare(conf *config.Config, node int) (Setup, []Log, error) {
	q := conf.Quorumd
	if q == nil {
		return Setup{}, nil, fmt.Errorf("there is no quorumd in cluster.conf")
	}
	var logs []Log
	logf := func(l slog.Level, format string, args ...any) {
		logs = append(logs, Log{l, fmt.Sprintf(format, args...)})
	}
	s := Setup{
		Config: Config{
			Node: node, Interval: q.Interval, TKO: q.TKO, TKOUp: q.TKOUp, UpgradeWait: q.UpgradeWait,
			MasterWait: q.MasterWait, MinScore: q.MinScore,
			MasterWins: q.MasterWins, Reboot: q.Reboot, StopCman: q.StopCman, IOTimeout: q.IOTimeout,
			Paranoid: q.Paranoid, AllowKill: q.AllowKill,
			MaxErrorCycles: q.MaxErrorCycles, VoteTimeout: conf.Cman.QuorumDevPoll, SyncTimeout: q.SyncTimeout(),
			Fencing: q.Fencing, Votes: q.Votes,
		},
		Device: q.Device, Label: q.Label, Name: q.CmanLabel, StatusFile: q.StatusFile,
		Scheduler: q.Scheduler, Priority: q.Priority,
	}
	s.setPauseLimits(conf)
	s.setSites(conf)
	s.Heuristics, s.WatchdogPath, s.WatchdogTimeout = heuristicsOf(q), q.Watchdog, q.WatchdogTimeout
	if q.Watchdog != "" {
		s.Watchdog = q.WatchdogTimeout
	}
	for _, f := range []struct {
		set  bool
		flag uint32
	}{{q.Reboot, flagReboot}, {q.StopCman, flagStopCman}, {q.Paranoid, flagParanoid}, {q.AllowKill, flagAllowKill},
		{q.UseUptime, flagUptime},
		{q.CmanLabel != "" && q.CmanLabel != q.Device, flagLabel}, {q.IOTimeout, flagIOTimeout},
		{q.MasterWins, flagMasterWins},
		{q.VotesAuto, flagAutoVotes}, {q.MasterWins && !q.MasterWinsSet, flagAutoWins}} {
		if f.set {
			s.RunFlags |= f.flag
		}
	}
	if !namesDisk(q) {
		return s, logs, fmt.Errorf("quorumd has neither label nor device")
	}
	if len(s.Name) > maxName {
		return s, logs, fmt.Errorf("the name of the quorum device has %d bytes: at most %d", len(s.Name), maxName)
	}
	if len(conf.Nodes) > 2 && len(q.Heuristics) == 0 {
		logf(Warning, "There are %d nodes and no heuristic: only the links and the routers show "+
			"which side of a split clients can reach; see qdisk(5)", len(conf.Nodes))
	}
	if q.VotesAuto {
		if err := checkAutoVotes(conf, logf); err != nil {
			return s, logs, err
		}
	}
	if err := checkTimes(conf, logf); err != nil {
		return s, logs, err
	}
	logMasterWins(conf, logf)
	return s, logs, s.Config.Validate()
}

// namesDisk reports whether the settings say which disk to use.
func namesDisk(q *config.Quorumd) bool { return q.Device != "" || q.Label != "" }

// setPauseLimits sets what the daemon needs for a pause of the network or of the storage.
func (s *Setup) setPauseLimits(conf *config.Config) {
	s.RebootDelay, s.HeuristicPause = conf.Totem.Token, conf.Storage.MaxPause
	s.MaxPause, s.NodeVotes = conf.QuorumDiskPause(), [MaxNodes + 1]int{}
	s.Quorum = conf.Quorum(conf.NodeVotes() + conf.DeviceVotes())
	for _, n := range conf.Nodes {
		if hasSlot(n.ID) {
			s.NodeVotes[n.ID] = n.Votes
		}
	}
}

// setSites sets where the disk and this node are.
func (c *Config) setSites(conf *config.Config) {
	c.Remote, c.Site = conf.RemoteDisk(), 0
	for _, site := range conf.Sites() {
		var nodes Mask
		for _, n := range site.Nodes {
			nodes = nodes.With(n.ID)
		}
		if nodes.Has(c.Node) {
			c.Site = nodes
		}
	}
}

type logFunc func(l slog.Level, format string, args ...any)

// checkAutoVotes checks that the votes of the disk follow from those of the nodes. If each node has one, the disk gets
// one less than there are nodes.
func checkAutoVotes(conf *config.Config, logf logFunc) error {
	for _, n := range conf.Nodes {
		if n.Votes != 1 {
			logf(Error, "%s's vote count is %d", n.Name, n.Votes)
			logf(Error, "Set all node vote counts to 1 or specify qdiskd's votes")
			return fmt.Errorf("the votes of the quorum disk cannot be determined: node %s has %d votes",
				n.Name, n.Votes)
		}
	}
	if conf.Quorumd.Votes == 0 {
		logf(Error, "Unable to determine qdiskd votes automatically")
		return fmt.Errorf("the votes of the quorum disk cannot be determined: the cluster has one node")
	}
	return nil
}

// checkTimes checks that the disk can elect a new master within the token timeout.
func checkTimes(conf *config.Config, logf logFunc) error {
	q := conf.Quorumd
	if q.TKO < 4 {
		logf(Warning, "Quorum disk TKO (%d) is too low!", q.TKO)
	}
	token := conf.Totem.Token
	if conf.Totem.TokenSet && token < minToken {
		logf(Critical, "Token timeout %d is too fast to use with qdiskd!", token.Milliseconds())
		return fmt.Errorf("a token of %d ms is too short for a quorum disk: set at least %d",
			token.Milliseconds(), minToken.Milliseconds())
	}
	if r := q.MasterRecovery(); r >= token {
		logf(Error, "Quorum disk timings are too slow for configured token timeout")
		logf(Error, " * Totem Token timeout: %dms", token.Milliseconds())
		logf(Error, " * Min. Master recovery time: %dms", r.Milliseconds())
		logf(Error, "Please set token timeout to at least %dms", (r + q.Interval).Milliseconds())
		return fmt.Errorf("the timings of the quorum disk are too slow for the token of %d ms", token.Milliseconds())
	}
	return nil
}

// logMasterWins says why master-wins mode differs from what cluster.conf states. MasterWins is the mode in effect.
func logMasterWins(conf *config.Config, logf logFunc) {
	q := conf.Quorumd
	refused := q.MasterWinsSet && !q.MasterWins
	switch {
	case q.MasterWins && !q.MasterWinsSet:
		logf(Info, "Enabling master-wins mode for simple two-node cluster")
	case refused && len(q.Heuristics) > 0:
		logf(Warning, "Master-wins mode disabled: there are heuristics")
	case refused && len(conf.Nodes) > 2:
		logf(Warning, "Master-wins mode disabled: there are more than two nodes")
	}
}

// Reloaded returns the Setup after a change of cluster.conf. Only settings that can
// change at run time (qdisk(5)) are updated. removed reports that the file no
// longer has a quorum disk, so qdiskd must exit.
func (s Setup) Reloaded(conf *config.Config) (next Setup, logs []Log, removed bool) {
	logf := func(l slog.Level, format string, args ...any) {
		logs = append(logs, Log{l, fmt.Sprintf(format, args...)})
	}
	q := conf.Quorumd
	if q == nil || !namesDisk(q) {
		logf(Critical, "Quorum device removed from the configuration.  Shutting down.")
		return s, logs, true
	}
	next = s
	next.StatusFile, next.Scheduler, next.Priority = q.StatusFile, q.Scheduler, q.Priority
	next.StopCman, next.IOTimeout, next.Paranoid, next.AllowKill = q.StopCman, q.IOTimeout, q.Paranoid, q.AllowKill
	next.MaxErrorCycles = q.MaxErrorCycles
	next.setPauseLimits(conf)
	next.setSites(conf)
	next.Reboot = s.Reboot && q.Reboot // At run time it can only be switched off; see qdisk(5).
	// The timeout never shrinks, because corosync may still count a vote for the old, longer time.
	next.VoteTimeout = max(s.VoteTimeout, conf.Cman.QuorumDevPoll)
	switch {
	case q.VotesAuto && !autoVotesAreKnown(conf, logf):
		logf(Error, "Unable to determine new vote value; retaining old value of %d", s.Votes)
	case q.Votes != s.Votes:
		logf(Notice, "The quorum disk now has %d votes instead of %d", q.Votes, s.Votes)
		next.Votes = q.Votes
		if s.RunFlags&flagAutoWins != 0 {
			// master_wins was only the default of a two-node cluster, and other votes end that. The core logs it.
			next.MasterWins = false
			next.RunFlags &^= flagAutoWins | flagMasterWins
		}
	}
	if late := s.needRestart(q, next.MasterWins); len(late) > 0 {
		logf(Warning, "Changes to %s of the quorum disk take effect only after qdiskd is restarted",
			strings.Join(late, ", "))
	}
	return next, logs, false
}

// autoVotesAreKnown is checkAutoVotes for a running daemon, which keeps its old votes and so logs less.
func autoVotesAreKnown(conf *config.Config, logf logFunc) bool {
	for _, n := range conf.Nodes {
		if n.Votes != 1 {
			logf(Error, "%s's vote count is %d", n.Name, n.Votes)
			return false
		}
	}
	return conf.Quorumd.Votes > 0
}

// Pending returns the attributes of conf that count only after a restart of qdiskd.
func (s Setup) Pending(conf *config.Config) []string {
	if conf == nil || conf.Quorumd == nil {
		return nil
	}
	return s.needRestart(conf.Quorumd, s.MasterWins)
}

// needRestart returns the changed attributes that a running qdiskd cannot take over. masterWins is the mode in which
// it goes on running.
func (s Setup) needRestart(q *config.Quorumd, masterWins bool) (late []string) {
	foundByDevice := q.Label == "" && s.Label == ""
	for _, c := range []struct {
		name    string
		changed bool
	}{
		{"interval", q.Interval != s.Interval}, {"tko", q.TKO != s.TKO}, {"tko_up", q.TKOUp != s.TKOUp},
		{"upgrade_wait", q.UpgradeWait != s.UpgradeWait},
		{"master_wait", q.MasterWait != s.MasterWait}, {"min_score", q.MinScore != s.MinScore},
		{"label", q.Label != s.Label},
		{"device", foundByDevice && q.Device != s.Device},
		{"cman_label", q.CmanLabel != "" && q.CmanLabel != s.Name},
		{"master_wins", q.MasterWinsSet && q.MasterWins != masterWins}, {"reboot", q.Reboot && !s.Reboot},
		{"heuristic", !slices.Equal(heuristicsOf(q), s.Heuristics)},
		{"watchdog", q.Watchdog != s.WatchdogPath}, {config.AgentQdisk, q.Fencing != s.Fencing},
		{"watchdog_timeout", s.Watchdog != 0 && q.WatchdogTimeout != s.WatchdogTimeout},
	} {
		if c.changed {
			late = append(late, c.name)
		}
	}
	return late
}

func heuristicsOf(q *config.Quorumd) (all []Heuristic) {
	for _, h := range q.Heuristics {
		all = append(all, Heuristic{Program: h.Program, Score: h.Score, Interval: h.Interval, TKO: h.TKO})
	}
	return all
}
