// This file has the scene: the nodes and the simulated z/VM of a running demo, and the waits that all demos share.
//
// A demo has two contexts. ctx ends at the demo's time limit. lifetime ends with the demo, and is for its processes
// and goroutines, which in "haobox demo luci" outlive that limit.

package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform/localbus"
)

const (
	// pollInterval is the time between two looks at what a demo waits for.
	pollInterval = 20 * time.Millisecond
	// waitLimit bounds each wait and each command of a demo, and demoLimit all of it. Our choice: they take seconds,
	// but the machine may have much else to do.
	waitLimit = 2 * time.Minute
	demoLimit = 5 * time.Minute
	// engineToken is after what time the embedded engine gives up on a silent node. No demo waits for that, because
	// powerOff reports the end of a node at once. So it is long enough for any busy machine.
	engineToken = demoLimit
	// shownLogLines is how many lines of a log are shown when a daemon has exited.
	shownLogLines = 3
)

// scene holds the machines of a running demo.
type scene struct {
	tool
	order stageOrder
	self  string // the running binary
	dir   string // the folder of all files of the demo
	// inNamespaces says that the stage and each node have their own namespaces. Only "haobox demo luci" uses them.
	inNamespaces bool
	// corosync says that nodes run corosync. Otherwise they run the embedded engine, which replaces it with local
	// sockets. The ready-made clusters of "haobox demo luci" always run the embedded engine.
	corosync bool
	// enter is the prefix, such as "nsenter ...", that a user needs to run a command on the stage. It may be "".
	enter      string
	zvmAddress string // where the simulated z/VM listens

	story     *story // prints what happens
	simulator *zvm
	console   *console // nil without luci
	nodes     []*member
}

// perform runs the demo and prints its story.
func (x *scene) perform(ctx context.Context) error {
	x.story = newStory(x.env)
	limited, cancel := context.WithTimeout(ctx, demoLimit)
	defer cancel()
	lifetime, end := context.WithCancel(ctx)
	var all sync.WaitGroup
	// These run from last to first: stop the nodes and z/VM, end lifetime, and wait for the goroutines.
	defer all.Wait()
	defer end()
	defer x.stop()
	err := x.play(limited, lifetime, &all)
	if err != nil && ctx.Err() == nil {
		x.showExits()
	}
	return err
}

// play runs the demo that was ordered. all gets the goroutines that end with lifetime.
func (x *scene) play(ctx, lifetime context.Context, all *sync.WaitGroup) error {
	if err := hostEngine(lifetime, x.engine()); err != nil {
		return err
	}
	switch x.order.Demo {
	case luciDemo:
		return x.runPlayground(ctx, lifetime, all)
	case postgresDemo:
		return x.playDatabase(ctx, lifetime, all)
	}
	return x.playService(ctx, lifetime)
}

// hostEngine makes the stage the hub of an embedded engine, through which its nodes talk. If a node were the hub, the
// others would lose each other when it crashes.
func hostEngine(lifetime context.Context, engine string) error {
	dir, embedded := strings.CutPrefix(engine, embeddedEngine)
	if !embedded {
		return nil
	}
	stop, err := localbus.Host(dir, engineToken)
	if err == nil {
		context.AfterFunc(lifetime, stop)
	}
	return err
}

// showExits prints why nodes have ended by themselves. Such a node has written "DAEMON has exited" to its node.err,
// and the daemon's own log says why.
func (x *scene) showExits() {
	for _, m := range x.nodes {
		said := lastLines(m.dir + "/node.err")
		for _, daemon := range []string{"fenced", "rgmanager", "ricci"} {
			if strings.Contains(said, daemon+" has exited") {
				fmt.Fprint(x.env.Stderr, lastLines(m.dir+"/"+daemon+".err"))
			}
		}
		fmt.Fprint(x.env.Stderr, said)
	}
}

// lastLines returns the end of a log, or "" if it cannot be read.
func lastLines(file string) string {
	text, _ := os.ReadFile(file)
	lines := slices.Collect(strings.Lines(string(text)))
	return strings.Join(lines[max(0, len(lines)-shownLogLines):], "")
}

// isAlive reports whether a node's first process is there, frozen or not. It is meaningful only after boot.
func (m *member) isAlive() bool {
	select {
	case <-m.ended:
		return false
	default:
		return true
	}
}

// stop ends what still runs.
func (x *scene) stop() {
	for _, m := range x.nodes {
		if m.proc != nil { // The node has been booted.
			_ = m.proc.Signal(syscall.SIGKILL) // The node may have ended already.
			<-m.ended
		}
	}
	if x.simulator != nil {
		x.simulator.stop()
	}
}

// linkApplets makes the folder in which the nodes find their commands.
func (x *scene) linkApplets() error {
	errs := []error{os.MkdirAll(x.dir+"/bin", 0o755)}
	for _, e := range x.all {
		errs = append(errs, os.Symlink(x.self, x.dir+"/bin/"+e.Name))
	}
	return errors.Join(errs...)
}

// startVM starts a z/VM that has the nodes and spareGuest as guests. options are further ones of smapid.
func (x *scene) startVM(lifetime context.Context, options ...string) (err error) {
	guests := []string{spareGuest}
	for _, m := range x.nodes {
		guests = append(guests, m.name)
	}
	// z/VM runs this hook when it logs the guest $1 off. It ends the processes of that node, if the node is running.
	off := fmt.Sprintf(`[ ! -e "%[1]s/$1.pid" ] || "%[1]s/bin/haobox" demo service-off "%[1]s" "$1"`, x.dir)
	x.simulator, err = x.startZVM(lifetime, x.self, x.dir, x.zvmAddress,
		append(options, "--guests", strings.Join(guests, ","), "--on-logoff", off)...)
	return err
}

// bootAll boots the nodes, and waits until the daemons of each one answer.
func (x *scene) bootAll(ctx, lifetime context.Context) error {
	for _, m := range x.nodes {
		if err := x.boot(lifetime, m); err != nil {
			return err
		}
	}
	for _, m := range x.nodes {
		err := x.eventually(ctx, m.name+" has started", func() bool { return !m.isAlive() || m.answers(ctx) })
		if err != nil {
			return err
		}
		if !m.isAlive() {
			return fmt.Errorf("%s could not start", m.name)
		}
	}
	return nil
}

// eventually polls look until it is true, at most for waitLimit. A terminal shows what it waits for.
func (x *scene) eventually(ctx context.Context, what string, look func() bool) error {
	within, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	defer x.story.clearProgress()
	for !look() {
		x.story.showProgress(what)
		switch err := x.env.Clock.Sleep(within, pollInterval); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return fmt.Errorf("waited for %v until %s", phrase.Duration(waitLimit), what)
		}
	}
	return nil
}
