//go:build linux

// This file gathers the facts for a node's report on itself, which "haobox status" shows on all nodes. Package
// selfcheck judges them. fenced inspects its node every few seconds, so the costly checks are cached.

package daemon

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

const (
	// inspectLimit bounds each question of an inspection to another daemon. Our choice.
	inspectLimit = 3 * time.Second
	// answerLimit is how long the main loop of a daemon may take to answer before the report says so. Our choice.
	answerLimit = 4 * time.Second
	// costlyEvery is the longest pause of a costly check, and costlyAgain that of one that has
	// found something. Our choice: at rest they cost less than the daemon's other timers.
	costlyEvery = time.Minute
	costlyAgain = 10 * time.Second
	// activationLimit is how long configapply.NextPath shows an activation: a command that is killed leaves
	// that file behind. Our choice: twice what a step may take.
	activationLimit = 5 * time.Minute
)

// fileStamp tells versions of a file apart. It is zero for a file that is missing.
type fileStamp struct {
	inode          uint64
	size, modified int64
}

func fileStampOf(files platform.FS, name string) (s fileStamp) {
	info, err := files.Stat(name)
	if err != nil {
		return s
	}
	if st, is := info.Sys().(*syscall.Stat_t); is {
		s.inode = st.Ino // A package manager may install a new file that has the same size and time.
	}
	s.size, s.modified = info.Size(), info.ModTime().UnixNano()
	return s
}

// costlyCheck is a check that runs when what it depends on has changed, and then less and less often.
type costlyCheck struct {
	// inputs is what the check depended on at the last call. It is comparable.
	inputs any
	// changedAt is when inputs last changed. It is zero before the first change, so the pause is then at its limit.
	changedAt time.Time
	// ranAt is when the check last succeeded. It is zero if it is due.
	ranAt time.Time
	// found is its last result.
	found []finding.Finding
}

// problems returns what check has found, and runs it if that is due. seen is what the check depends on now. After a
// change of that, the pause between runs is a quarter of the time since the change, up to a limit. If check fails, its
// last result stands, and the next call tries again.
func (c *costlyCheck) problems(now time.Time, seen any, check func() ([]finding.Finding, error)) []finding.Finding {
	pause := costlyEvery
	if slices.ContainsFunc(c.found, func(x finding.Finding) bool { return x.Level != finding.Good }) {
		pause = costlyAgain
	}
	if seen != c.inputs {
		if c.inputs != nil { // The first call only learns the inputs, and does not count as a change.
			c.changedAt = now
		}
		c.inputs, c.ranAt = seen, time.Time{}
	}
	if now.Sub(c.ranAt) >= min(now.Sub(c.changedAt)/4, pause) {
		if found, err := check(); err == nil {
			c.found, c.ranAt = found, now
		}
	}
	return c.found
}

// inspector looks at a node. It remembers enough to make a look at rest cheap.
type inspector struct {
	env     platform.Env
	node    cluster.Node
	devices func() []selfcheck.Device
	links   linkWatch
	// cmap reads the settings with which corosync is running.
	cmap *engine.ConfigCache
	// loop is the main loop of this daemon.
	loop *Loop
	// own returns the problems that this daemon has found itself.
	own func() []finding.Finding

	// conf is the configuration of the last inspection. sum is its checksum, and secrets are the names that it uses.
	conf    *config.Config
	sum     string
	secrets []string
	// file has the problems of cluster.conf on disk, as of fileStamp.
	fileStamp fileStamp
	file      []finding.Finding
	// corosync compares corosync with conf, and programs finds daemons whose program was replaced.
	corosync, programs costlyCheck
	// waitForAll is corosync's option wait_for_all.
	waitForAll bool
	// These find out whether a daemon hangs. worker is the worker process of ricci.
	fenced, rgmanager, worker loopWatch
}

// inspect returns the report on a node that runs with conf, without its times.
func (in *inspector) inspect(ctx context.Context, conf *config.Config) api.NodeReport {
	files, now, node := in.env.FS, in.env.Clock.Now(), in.node.Name
	changed := conf != in.conf
	if changed {
		in.conf, in.sum, in.secrets = conf, confchange.Sum(conf), conf.NamedSecrets()
	}
	program := fileStampOf(host.NewFS(""), ownProgram()) // That is a real path, which is never below HAOBOX_ROOT.
	replaced := in.programs.problems(now, program, func() ([]finding.Finding, error) {
		ctx, cancel := context.WithTimeout(ctx, inspectLimit)
		defer cancel()
		return selfcheck.Replaced(node, askReplaced(ctx, in.env)), nil
	})
	devices := in.devices()
	r := api.NodeReport{
		Node: node, Version: conf.Version, Sum: in.sum, LPAR: in.lpar(conf),
		Unreachable: selfcheck.Unreachable(devices),
	}
	r.Problems = slices.Concat(in.watchFile(now, changed), replaced, in.checkDisk(ctx), in.checkAlerts(),
		selfcheck.SecretsMissing(node, secrets.Missing(files, in.secrets)),
		selfcheck.Devices(node, devices), selfcheck.Rivals(node, notedRivals(files)),
		sbdProblems(files, conf, node), in.own(), in.checkLoops(ctx))
	if localnode.OnCorosync(in.env) {
		seen := [...]any{conf, fileStampOf(files, corosyncconf.Path)} // Unlike a slice, an array is comparable.
		found := in.corosync.problems(now, seen, func() ([]finding.Finding, error) { return in.checkCorosync(ctx) })
		r.Problems = slices.Concat(r.Problems, found, in.checkQdevice(ctx))
		r.Links = slices.Clone(in.links.faults(ctx, now, conf, int(in.node.ID)))
	}
	return r
}

// lpar names the partition of this node's z/VM system. Only the guests of an SSI cluster can move, and each read of
// /proc/sysinfo asks the hypervisor, so it is "" for the others.
func (in *inspector) lpar(conf *config.Config) string {
	n := conf.Node(in.node.Name)
	if n == nil || len(conf.ZVMAddresses(*n)) < 2 {
		return ""
	}
	if m := machineid.Read(in.env.FS); m.ZVMGuest() != "" {
		return m.Partition
	}
	return ""
}

// watchFile returns the problems of cluster.conf, and checks the file again if it or the running configuration has
// changed. changed says the latter. During an activation the two differ on purpose, which is then all that it reports.
func (in *inspector) watchFile(now time.Time, changed bool) []finding.Finding {
	if s := fileStampOf(in.env.FS, localnode.File(in.env)); changed || s != in.fileStamp {
		in.fileStamp = s
		in.file = in.checkFile()
	}
	if len(in.file) > 0 && in.activationUnderWay(now) {
		return selfcheck.Activating(in.node.Name)
	}
	return in.file
}

// activationUnderWay reports whether an activation has lately left its file on this node.
func (in *inspector) activationUnderWay(now time.Time) bool {
	written := time.Unix(0, fileStampOf(in.env.FS, configapply.NextPath).modified) // 1970 if there is no file
	// With Abs, a file from the future expires too, as after the clock was set back.
	return now.Sub(written).Abs() < activationLimit
}

// checkFile compares cluster.conf on disk with the running configuration.
func (in *inspector) checkFile() []finding.Finding {
	f := selfcheck.File{Name: localnode.File(in.env), Conf: in.conf}
	text, err := in.env.FS.ReadFile(f.Name)
	f.Missing = errors.Is(err, fs.ErrNotExist)
	if err != nil && !f.Missing {
		in.fileStamp = fileStamp{} // This makes the next inspection read the file again.
	}
	if !bytes.Equal(text, in.conf.Doc.Bytes()) {
		// A nil Conf says that the file is invalid. The error is not reported, because it may quote a secret.
		f.Conf, _ = localnode.ReadConfig(in.env, f.Name, localnode.Valid)
		if f.Conf != nil && confchange.Same(f.Conf.Doc, in.conf.Doc) {
			return nil // Only comments or layout differ, which needs no new version.
		}
	}
	return f.Check(in.node.Name, in.conf)
}

func (in *inspector) checkDisk(ctx context.Context) []finding.Finding {
	if in.conf.Quorumd == nil {
		return nil
	}
	status, err := api.GetDiskStatus.Call(ctx, api.NewClient(in.env.FS).WithLimit(inspectLimit))
	s := selfcheck.Qdiskd{DiskStatus: status}
	if api.IsNotRunning(err) {
		s.NoStatusReason = "is not running"
	} else if err != nil {
		s.NoStatusReason = "is starting, or does not answer"
	}
	sharedMachine := !localnode.StackOf(in.env).OwnsMachine()
	return s.Check(in.node.Name, in.conf.Quorumd, sharedMachine)
}

// checkAlerts returns a problem for each alert that lacks a file on this node, or whose last attempt has failed.
func (in *inspector) checkAlerts() []finding.Finding {
	var missing []config.Alert
	var failed []selfcheck.Failure
	for _, a := range in.conf.Alerts() {
		file := selfcheck.AlertFile(a) // That is a real path, which is never below HAOBOX_ROOT.
		if file != "" && fileStampOf(host.NewFS(""), file) == (fileStamp{}) {
			missing = append(missing, a)
			continue
		}
		why, err := in.env.FS.ReadFile(failurePath(a))
		if err == nil {
			failed = append(failed, selfcheck.Failure{Name: a.Name, Error: string(why)})
		}
	}
	return append(selfcheck.AlertsMissing(in.node.Name, missing), selfcheck.AlertsFailed(in.node.Name, failed)...)
}

// failurePath returns the file that has the error of this node's last attempt to send an alert, if that failed. The
// name is a hash of the alert's name and receiver, so an old failure does not count for a new receiver. Only root can
// list these files, because a URL is a secret.
func failurePath(a config.Alert) string {
	return fmt.Sprintf("%s/alerts/%x",
		RunDir, sha256.Sum256(fmt.Appendf(nil, "%q", []string{a.Name, a.Program, a.URL, a.CA})))
}

// noteAttempt writes down how an attempt ended. It serves only the report, so its own errors do not count.
func noteAttempt(files platform.FS, to config.Alert, err error) {
	file := failurePath(to)
	if err == nil {
		_ = files.Remove(file)
		return
	}
	// Without RunDir no daemon has run since the boot, so there is no report. MkdirAll would also create RunDir with
	// the mode 0700, which would keep other users from the sockets.
	if _, err := files.Stat(RunDir); err != nil {
		return
	}
	_ = files.MkdirAll(path.Dir(file), 0o700)
	_ = files.WriteFile(file, []byte(err.Error()), 0o600)
}

// checkCorosync compares the running corosync with the configuration. It also saves corosync's links and its option
// wait_for_all in the inspector, so that the cheap checks need not ask corosync for them.
func (in *inspector) checkCorosync(ctx context.Context) ([]finding.Finding, error) {
	id, running, err := in.cmap.Read(ctx)
	if err != nil {
		return nil, err
	}
	in.links.rings = running.Links()
	in.waitForAll = running["quorum.wait_for_all"] == "1"
	var differences []string
	for _, d := range localnode.Compare(ctx, in.env, id, in.conf) {
		differences = append(differences, d.Text)
	}
	if key := running.KeyFile(); key != "" && fileStampOf(in.env.FS, key) == (fileStamp{}) {
		differences = append(differences,
			"its key "+key+" is gone, so copy that from another node before the next start")
	}
	if !localnode.KeepsCorosyncConf(in.env) {
		differences = append(differences, running.Differences(in.conf)...)
	} else {
		// The administrator maintains corosync.conf, so it may differ from cluster.conf except in the quorum device.
		differences = append(differences, running.QdeviceDifferences(in.conf)...)
	}
	found := selfcheck.Corosync(in.node.Name, differences)
	if !running.Secret() { // corosync uses no key, or one that outsiders can derive.
		key, _ := corosyncconf.KeyFile(in.conf, corosyncconf.Options{}) // It is the default path if none is named.
		found = append(found, selfcheck.NoKey(in.conf, key)...)
	}
	return found, nil
}

// loopWatch finds out whether the main loop of a daemon answers, and never waits for it. asking says that a question
// is under way, and silent that the last one has run out of time.
type loopWatch struct{ asking, silent atomic.Bool }

// hangs begins a question unless one is under way. It reports whether the last one has run out of time.
func (w *loopWatch) hangs(ctx context.Context, ask func(context.Context) error) bool {
	if w.asking.CompareAndSwap(false, true) {
		go func() {
			defer w.asking.Store(false)
			ctx, cancel := context.WithTimeout(ctx, answerLimit)
			defer cancel()
			w.silent.Store(ask(ctx) != nil && ctx.Err() != nil)
		}()
	}
	return w.silent.Load()
}

// daemonHangs is hangs for the daemon behind a control socket. It asks no daemon that has no socket, or that has just
// shown progress.
func (w *loopWatch) daemonHangs(ctx context.Context, env platform.Env, d api.Daemon) bool {
	socket := fileStampOf(env.FS, d.Socket())
	if socket == (fileStamp{}) || showsProgress(socket, env.Clock.Now()) {
		w.silent.Store(false)
		return false
	}
	return w.hangs(ctx, func(ctx context.Context) error {
		// The client's own limit must be longer than that of ctx, because hangs counts only the end of ctx as silence.
		return api.Ping(d).Call(ctx, api.NewClient(env.FS).WithLimit(2*answerLimit))
	})
}

// checkLoops returns a problem if fenced, rgmanager or ricci's worker hangs. checkDisk covers qdiskd.
func (in *inspector) checkLoops(ctx context.Context) (found []finding.Finding) {
	if in.fenced.hangs(ctx, func(ctx context.Context) error { return in.loop.Do(ctx, func() {}) }) {
		found = append(found, statuspage.Hangs(api.Fenced, in.node.Name))
	}
	if in.rgmanager.daemonHangs(ctx, in.env, api.RGManager) {
		found = append(found, statuspage.Hangs(api.RGManager, in.node.Name))
	}
	if in.worker.daemonHangs(ctx, in.env, api.Worker) {
		found = append(found, statuspage.WorkerHangs(in.node.Name))
	}
	return found
}
