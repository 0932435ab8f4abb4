// nemesis lets random faults and operators' commands happen to booted clusters, round after round, and judges each
// round. docs/testing.md says what it does and what it expects. Run it as root from the top of a checkout, after
// "make tools".
//
// All files use these terms:
//   - A lab is a set of containers with a simulated z/VM, made by tools/lab/lab. Several labs can run side by side.
//   - An action is a fault or a command. A step is an action with its arguments, and a plan is a list of steps.
//   - A round plays one plan, ends its faults (the repair), and waits until the cluster is healthy ("well") again.
//   - A stop is a round in which the cluster has done something wrong.
//   - A promise is a statement of "haobox status" that the cluster would survive some loss.
//   - A shape is the kind of cluster, as the option -n describes it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const cgroups = "/sys/fs/cgroup"

// allFunctions is the variable of the lab that lets the fence user call every function of SMAPI.
const allFunctions = "LAB_ALL_FUNCTIONS=1"

type options struct {
	seed, rounds, jobs int
	minutes            float64
	shapes             []shape
	// keep is a node that no fault may hit, or "". out is the folder for the logs.
	keep, out string
	// only and with are the names of actions, from the options -only and -with.
	only, with []string
	// oracle says that the promises of "haobox status" are tested.
	oracle bool
	// quota is the number of faults after which a lab ends.
	quota int
	// events gives the fence user all functions, instead of the five that existing sites grant.
	events bool
	// identity says that the rounds are those of identity.go, which need a lab of their own.
	identity bool
	// limit is the time for a cluster to become well, with LAB_SLACK.
	limit time.Duration
	// replay has the rounds of the command line.
	replay []plan
}

func parseOptions(args []string) (o options, err error) {
	f := flag.NewFlagSet("nemesis", flag.ExitOnError)
	list := func(to *[]string) func(string) error {
		return func(text string) error { *to = strings.Split(text, ","); return nil }
	}
	actionList := func(to *[]string) func(string) error {
		return func(text string) error {
			*to = expandGroups(strings.Split(text, ","))
			return nil
		}
	}
	shapes := []string{"3"}
	f.IntVar(&o.seed, "s", 1, "the `seed` of the first lab; the next lab has the next one")
	f.Func("n", "the `clusters`, such as 2,2q,3d,2+1: so many nodes, q for a quorum disk, d for a database, "+
		"r for one in RHEL's layout, m for one with min_copies=2, + between two sites; "+
		"the labs take them in turn (default 3)", list(&shapes))
	f.IntVar(&o.jobs, "j", 0, "so many `labs` run side by side (default: one for each cluster)")
	f.IntVar(&o.rounds, "r", 100000, "end after so many `rounds` of all labs together")
	f.IntVar(&o.quota, "f", 100000, "each lab ends after so many `faults`; commands and missed faults do not count")
	f.Float64Var(&o.minutes, "m", 30, "begin no round after so many `minutes`")
	f.StringVar(&o.keep, "k", "",
		"leave this `node` alone, and check that the memory, descriptors and goroutines of its daemons stay flat")
	f.StringVar(&o.out, "o", "bin/nemesis", "the `folder` for logs and journals; a file \"end\" there ends the run")
	f.Func("only", "draw only these `actions`; gray, operations, identity and database stand for all of a kind",
		actionList(&o.only))
	f.Func("with", "also draw these optional `actions`", actionList(&o.with))
	f.BoolVar(&o.oracle, "oracle", true, "hold haobox status to its promises; a cluster with sites always does")
	f.BoolVar(&o.events, "events", false, "z/VM grants all functions instead of IBM's five, and so sends events")
	f.DurationVar(&o.limit, "limit", 2*time.Minute,
		"the `time` in which a cluster must be well again, before LAB_SLACK")
	f.Usage = func() {
		fmt.Fprintln(f.Output(),
			"usage: nemesis [OPTION...] [ROUND...]\nA ROUND is a line of the log, which is played again.",
			`TOKEN, JOIN and EVENTS are those of "lab conf".`)
		f.PrintDefaults()
		fmt.Fprint(f.Output(), "actions:")
		for _, a := range actions {
			fmt.Fprint(f.Output(), " ", a.name)
		}
		fmt.Fprintln(f.Output())
	}
	_ = f.Parse(args) // It exits after an error.
	// This action is optional only because it needs the memory controller, so draw it wherever that exists.
	if o.only == nil && canLimitMemory() {
		o.with = append(o.with, "little-memory")
	}
	for _, text := range shapes {
		s, err := parseShape(text)
		if err != nil {
			return o, err
		}
		hitsAnyNode := s.database || s.hasSites()
		if o.keep != "" && hitsAnyNode {
			return o, fmt.Errorf("cannot keep %s: the rounds of the cluster %s may hit any node", o.keep, s)
		}
		if o.keep != "" && !slices.Contains(s.nodes(), o.keep) {
			return o, fmt.Errorf("cannot keep %s: the cluster %s has no such node", o.keep, s)
		}
		o.shapes = append(o.shapes, s)
	}
	for _, line := range f.Args() {
		p, err := parsePlan(line, o.shapes[0]) // A line that names no cluster is for the first one.
		if err != nil {
			return o, fmt.Errorf("cannot play %q: %w", line, err)
		}
		o.replay = append(o.replay, p)
	}
	if o.replay != nil {
		o.rounds = len(o.replay)
	}
	o.jobs = cmp.Or(o.jobs, len(o.shapes))
	o.limit *= slack()
	o.identity, err = o.playsIdentity()
	return o, err
}

// playsIdentity reports whether the actions are those of identity, which cannot be mixed with others.
func (o options) playsIdentity() (bool, error) {
	names := slices.Concat(o.only, o.with)
	if o.replay != nil {
		names = nil
	}
	for _, p := range o.replay {
		for _, s := range p.steps {
			names = append(names, s.name)
		}
	}
	isIdentity := func(name string) bool { return slices.Contains(identityActions, find(name)) }
	if !slices.ContainsFunc(names, isIdentity) {
		return false, nil
	}
	namesOthers := slices.ContainsFunc(names, func(name string) bool { return !isIdentity(name) })
	drawsAll := o.only == nil && o.replay == nil
	mixed := namesOthers || drawsAll
	if mixed || o.keep != "" {
		return false, errors.New("the actions of identity go neither with others nor with -k: use -only identity")
	}
	return true, nil
}

// stretch is the number of rounds after which a lab changes between plain and hardened machines. Our choice: the boot
// takes about as long as a round.
const stretch = 10

// hardens reports whether a round has hardened machines. Half of the rounds do, and labs with an even seed begin so.
func (o options) hardens(seed, number int) bool {
	// A new lab would lose the samples of the kept node, or the snapshots.
	needsOneLab := o.keep != "" || o.identity
	if needsOneLab {
		return seed%2 == 0
	}
	return (seed+(number-1)/stretch)%2 == 0
}

// slack returns LAB_SLACK, the factor for time limits on a slow computer. It is at least 1. It is a plain
// number, and has the type Duration only so that limits can be multiplied by it.
func slack() time.Duration {
	n, _ := strconv.Atoi(os.Getenv("LAB_SLACK"))
	return time.Duration(max(n, 1))
}

func main() {
	o, err := parseOptions(os.Args[1:])
	if err == nil {
		err = cgroupsV2()
	}
	var stops int
	if err == nil {
		stops, err = run(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "nemesis:", err)
		os.Exit(2)
	}
	os.Exit(min(stops, 1))
}

// cgroupsV2 begins this program again with control groups of version 2, if the computer shows others.
func cgroupsV2() error {
	if _, err := os.Stat(cgroups + "/cgroup.controllers"); err == nil {
		return nil
	}
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	argv := []string{unshare, "-m", "--propagation", "private", "sh", "-c",
		`mount -t cgroup2 cgroup2 "$0" && exec "$@"`, cgroups}
	return syscall.Exec(unshare, append(argv, os.Args...), os.Environ())
}

// A campaign is the work of all labs.
type campaign struct {
	options
	end time.Time
	// booting lets the labs come up one by one: a boot needs more of the processors than a round does.
	booting sync.Mutex
	mu      sync.Mutex // guards the rest, and standard output
	begun   int        // the number of rounds that all labs together have begun
	tally   tally
}

func run(o options) (stops int, err error) {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	// Each lab begins as a copy of model.
	model := lab{
		ctx: ctx, name: "nemesis", network: cmp.Or(os.Getenv("LAB_NET"), "10.77.0"), slack: slack(),
		build: os.Getenv("LAB_BUILD"),
	}
	if o.events {
		model.env = []string{allFunctions}
	}
	if model.script, err = filepath.Abs("tools/lab/lab"); err != nil {
		return 0, err
	}
	if model.build == "" {
		if model.build, err = model.run(ctx, time.Hour, nil, "sh", "-c", `"$0" base >/dev/null && "$0" build .`,
			model.script); err != nil {
			return 0, fmt.Errorf("cannot build the checkout in this folder: %w", err)
		}
		model.build = strings.TrimSpace(model.build)
	}
	if o.identity {
		model.build, err = model.withSysinfo()
		defer os.RemoveAll(model.build) // This is the copy, or "". After an error, a part of the copy may exist.
		if err != nil {
			return 0, fmt.Errorf("cannot copy the build: %w", err)
		}
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return 0, err
	}
	_ = os.Remove(filepath.Join(o.out, "end")) // An earlier run may have left it.
	end := time.Now().Add(time.Duration(o.minutes * float64(time.Minute)))
	c := &campaign{options: o, end: end, tally: newTally()}
	errs := make([]error, o.jobs)
	var labs sync.WaitGroup
	for i := range o.jobs {
		l := model
		// The name is also that of a control group, so it must differ from those of other runs on this computer.
		l.name = fmt.Sprintf("nemesis%dx%d", time.Now().UnixMicro()%100000, i)
		labs.Go(func() {
			if errs[i] = c.work(&l, o.seed+i, o.shapes[i%len(o.shapes)]); errs[i] != nil {
				c.say("seed %d ends: %v", o.seed+i, errs[i])
			}
		})
	}
	labs.Wait()
	if c.tally.tooFewPromises() {
		c.say("STOP: in %d of %d rounds, haobox status promised nothing", c.tally.unpromised, c.tally.rounds)
		c.tally.stops++
	}
	fmt.Print(c.tally)
	return c.tally.stops, cmp.Or(errs...)
}

func (c *campaign) say(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Println(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// next gives a lab its next round, if there is one, and counts it as begun. That is the next round of the command
// line, or else drawn.
func (c *campaign) next(drawn plan) (plan, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := os.Stat(filepath.Join(c.out, "end")); err == nil {
		return drawn, false
	}
	if c.begun >= c.rounds || time.Now().After(c.end) {
		return drawn, false
	}
	c.begun++
	if c.replay != nil {
		return c.replay[c.begun-1], true
	}
	return drawn, true
}

// work plays rounds in one lab. After a stop it boots the lab again. An error means that it cannot go on.
func (c *campaign) work(l *lab, seed int, kind shape) error {
	draw, err := newPlanner(kind, c.options)
	if err != nil {
		return err
	}
	prefix := filepath.Join(c.out, fmt.Sprint(seed))
	commands, err := os.Create(prefix + ".commands")
	if err != nil {
		return err
	}
	defer commands.Close()
	dir, err := l.run(l.ctx, toolLimit, nil, l.script, "dir")
	if err != nil {
		return err
	}
	l.dir, l.commands = strings.TrimSpace(dir), commands
	defer l.down()
	var up *cluster // It is nil while the lab needs a boot.
	var last *round // the newest round, which exists if up does
	for number, faults := 1, 0; l.ctx.Err() == nil && faults < c.quota; number++ {
		drawn := draw.plan(seed, number)
		drawn.hardened = c.hardens(seed, number)
		p, ok := c.next(drawn)
		if !ok {
			break
		}
		reusable := up != nil && p.shape == last.shape && p.hardened == last.hardened
		if !reusable {
			if up, err = c.boot(l, p, prefix+".boot"); err != nil {
				return err
			}
		}
		last = up.newRound(p)
		if !c.play(last, fmt.Sprint(seed, ".", number)) {
			up = nil
		} else if c.keep != "" {
			if err := last.measure(prefix+".resources", number); err != nil {
				return fmt.Errorf("cannot measure the daemons of %s: %w", c.keep, err)
			}
		}
		faults += len(last.faults())
	}
	if up != nil && c.keep != "" {
		c.reportUsage(seed, up.usage)
	}
	return l.ctx.Err()
}

// boot boots the cluster that a round needs, and waits until it is well. If any step fails, it saves the logs in
// folder.
func (c *campaign) boot(l *lab, p plan, folder string) (*cluster, error) {
	kind := p.shape
	c.booting.Lock()
	l.down()
	began := time.Now()
	firstConf, err := l.up(kind, c.identity, p.hardened)
	c.booting.Unlock()
	up := &cluster{options: c.options, lab: l, first: firstConf, conf: firstConf, version: 1, usage: usage{}}
	up.activated.Store(up.version, true) // All nodes boot with the first configuration.
	if err == nil && kind.database {
		err = up.addDatabase(kind)
	}
	r := up.newRound(plan{shape: kind}) // This round has no steps, and only lends its checks.
	if err == nil && c.identity {
		err = r.prepareIdentity()
	} else if err == nil {
		err = r.until(c.limit, r.well)
	}
	needsConsole := c.oracle && !c.identity
	if err == nil && needsConsole {
		err = up.startConsole()
	}
	if err == nil {
		// No fault has come yet, so nothing in the log of the lab's watcher is excused.
		err = blameless(l.read("watch.log"), "", nil, nil)
	}
	if err != nil {
		l.save(folder, kind.nodes(), began)
		return nil, fmt.Errorf("before the first fault in the cluster %s: %w", kind, err)
	}
	return up, nil
}

// play plays a round, reports it, and says whether it was right. A round that was interrupted does not count.
func (c *campaign) play(r *round, name string) bool {
	began := time.Now()
	fmt.Fprintf(r.lab.commands, "%s round %s %q\n", began.Format(time.TimeOnly), name, r.plan)
	err := r.play()
	if r.lab.ctx.Err() != nil {
		return false
	}
	took := time.Since(began)
	result := fmt.Sprintf("right in %.0f s", took.Seconds())
	if err != nil {
		result = fmt.Sprint("STOP: ", err)
	}
	if r.lost != "" {
		result += ", " + r.lost + " was lost"
	}
	if r.lostAfterwards != "" {
		result += ", " + r.lostAfterwards + " was lost afterwards"
	}
	for _, p := range r.promises {
		result += ", " + p.String()
	}
	if r.missed != nil {
		result += ", missed " + strings.Join(r.missed, " and ")
	}
	if r.rows != "" {
		result += ", " + r.rows
	}
	if r.followed != nil {
		result += ", after " + strings.Join(r.followed, "; ")
	}
	load, _ := os.ReadFile("/proc/loadavg") // It is only a hint in the report.
	c.say("round %s %q: %s",
		name, r.plan, strings.Join(append([]string{result, fmt.Sprintf("load %.4s", load)}, r.notes...), ", "))
	if err != nil || r.notes != nil {
		r.lab.save(filepath.Join(c.out, name), r.shape.nodes(), began.Add(-10*time.Second))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally.add(r, took, err != nil)
	if err == nil && r.owesPromise() {
		c.tally.unpromised++
	}
	return err == nil
}

// measure takes a sample of the node that is kept, and appends it to a file too.
func (r *round) measure(file string, number int) error {
	text, err := r.lab.ask(r.keep, toolLimit, usageScript)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for line := range strings.Lines(text) {
		fmt.Fprint(f, "round ", number, " ", line)
	}
	return r.usage.add(text)
}

// reportUsage says whether the daemons of the node that is kept have grown, which counts as a stop.
func (c *campaign) reportUsage(seed int, u usage) {
	lines, flat := u.checkGrowth()
	for _, line := range lines {
		c.say("seed %d on %s: %s", seed, c.keep, line)
	}
	if !flat {
		c.say("seed %d: STOP: the daemons of %s were not shown to stay flat", seed, c.keep)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.tally.stops++
	}
}
