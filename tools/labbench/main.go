//go:build linux

// Labbench measures a cluster of two nodes that serve a web page, under one cluster manager, which is called the
// peer: haobox's rgmanager, Pacemaker or keepalived. All get the same network namespaces, corosync, token, fence agent
// and nginx. It prints a line "NAME VALUE" for each figure, in seconds, percent of a core, MiB or times. The bench
// "namespaces" of tools/lab/bench runs it for each peer and round, and makes the table.
//
//	labbench [-cases CASES] [-pauses N] [-keep DIR] PEER
//
// The cases:
//
//	kill     all processes of the web server are killed (SIGKILL)
//	move     the service is moved to the other node by its command
//	address  a service that is only an address is moved
//	crash    the node of the service is cut off and all its processes killed;
//	         with corosync's default consensus timeout, and again with cman's
//	logoff   z/VM logs that node off; with a token of 1 s, and again with 10 s
//	zvm      the logoff with a token of 10 s on three kinds of z/VM: with events,
//	         with only five functions, and with a directory manager that sleeps
//	pause    a node stands still for 8 s, again and again
//	disk     that logoff in the manual's cluster, which has a quorum disk; of the
//	         disk's master, and of the other node
//	panic    as crash, but z/VM reports a failure condition; with both tokens
//	hang     as crash, with a token of 10 s, five functions and no flag guests
//	cpu      processor time of 100 and of 1,000 addresses, checked every 10 s
//	memory   resident memory of rgmanager with 100 services
//
// A client asks every 10 ms over a new connection; an outage is the time from
// the last answer before the first lost request to the first answer after the
// last lost one.
//
// Everything runs below the stage, which is a child process with namespaces of its own. The stage always ends when
// this process does.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// labbench runs itself again for its helper processes. The first argument says which part it plays.
const (
	partStage = "stage" // runs the measurements; its argument is the options as JSON
	partNode  = "node"  // is process 1 of a node; its argument is the node as JSON
	partRing  = "ring"  // logs each new ring of corosync to a file
	partOff   = "off"   // logs a guest off for the simulated z/VM; its arguments are a directory and the guest
	partWeb   = "web"   // is a web server; its arguments are its address and the name that it answers with
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == partStage:
		err = stage(ctx, args[1])
	case len(args) == 2 && args[0] == partNode:
		err = nodeMain(ctx, args[1])
	case len(args) == 2 && args[0] == partRing:
		err = ringMain(ctx, args[1])
	case len(args) == 3 && args[0] == partOff:
		err = offMain(args[1], args[2])
	case len(args) == 3 && args[0] == partWeb:
		err = webMain(args[1], args[2])
	default:
		err = run(ctx, args)
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "labbench:", err)
		os.Exit(1)
	}
}

// options are the command line's, and what the stage needs to know.
type options struct {
	Peer   string
	Pauses int
	Cases  []string
	// Haobox is our binary, Self this program.
	Haobox, Self string
	// Keep is a folder that gets the nodes' logs of every run, or "".
	Keep string
}

func (o options) has(name string) bool { return slices.Contains(o.Cases, name) }

// words splits the comma-separated value of an option, and refuses a word that is not known. An empty list stands for
// all known words.
func words(option, list string, known []string) ([]string, error) {
	if list == "" {
		return known, nil
	}
	out := strings.Split(list, ",")
	for _, w := range out {
		if !slices.Contains(known, w) {
			return nil, fmt.Errorf("-%s: there is no %q; there are %s", option, w, strings.Join(known, ", "))
		}
	}
	return out, nil
}

// run parses the command line, checks that this machine can run the benchmark, and starts the stage.
func run(ctx context.Context, args []string) error {
	fs := flag.NewFlagSet("labbench", flag.ContinueOnError)
	pauses := fs.Int("pauses", 10, "so many `pauses` in the case pause")
	cases := fs.String("cases", "", "`cases` to measure, with commas: "+strings.Join(caseNames, ","))
	keep := fs.String("keep", "", "copy the logs of the nodes to this `folder`")
	haobox := fs.String("haobox", "bin/haobox", "our `binary`")
	if err := fs.Parse(args); err != nil {
		return err
	}
	o := options{Peer: fs.Arg(0), Pauses: *pauses}
	namesPeer := fs.NArg() == 1 && peers[o.Peer] != nil
	if o.Pauses < 1 || !namesPeer {
		return errors.New("usage: labbench [-cases CASES] [-pauses N] [-keep DIR] haobox|pacemaker|keepalived")
	}
	var err error
	if o.Cases, err = words("cases", *cases, caseNames); err != nil {
		return err
	}
	if o.Haobox, err = filepath.Abs(*haobox); err != nil {
		return err
	}
	if o.Self, err = os.Executable(); err != nil {
		return err
	}
	if *keep != "" {
		if o.Keep, err = filepath.Abs(*keep); err != nil {
			return err
		}
	}
	if os.Geteuid() != 0 {
		return errors.New("not root: namespaces need it")
	}
	for _, p := range o.programs() {
		if _, err := exec.LookPath(p); err != nil {
			return fmt.Errorf("%w: tools/lab/bench installs what is needed", err)
		}
	}
	return o.measure(ctx)
}

// programs returns the programs that must be installed for the peer.
func (o options) programs() []string {
	out := []string{o.Haobox, "corosync", "nginx", "ip", "nsenter"}
	if o.Peer == pacemaker {
		out = append(out, "pacemakerd", "cibadmin", "crm_resource", "/usr/lib/ocf/resource.d/heartbeat/nginx",
			"/usr/sbin/fence_zvmip")
	}
	if o.Peer == keepalived {
		out = append(out, "keepalived")
	}
	return out
}

// measure starts the stage and waits for its end.
func (o options) measure(ctx context.Context) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	p, err := proc.Runner{}.Start(context.WithoutCancel(ctx), platform.Cmd{
		Path: o.Self, Args: []string{"labbench", partStage, string(text)},
		Stdout: os.Stdout, Stderr: os.Stderr, Private: true,
	})
	if err != nil {
		return err
	}
	// The stage is process 1 of its PID namespace, so killing it ends all its descendants too.
	stop := context.AfterFunc(ctx, func() { _ = p.Signal(syscall.SIGKILL) })
	defer stop()
	res, err := p.Wait()
	if err == nil && !res.OK() {
		return errors.New("not everything could be measured")
	}
	return err
}
