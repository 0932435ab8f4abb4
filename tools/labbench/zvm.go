//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform/proc"
)

// This file has the cases that involve z/VM, which "haobox smapid" simulates.

// site is a way in which z/VM is set up. All of them take smapid's default time for a request.
type site int

const (
	// generous grants every function of SMAPI, so the cluster gets events about its guests.
	generous site = iota
	// fiveFunctions grants what IBM and Red Hat prescribe. The fence device declares that it is the only system.
	fiveFunctions
	// directoryAsleep is generous, but its directory manager stops answering before the fault.
	directoryAsleep
)

const (
	// zvmAudit gets a line for each request to the simulated z/VM.
	zvmAudit = stageDir + "/zvm.audit"
	// warmUp is the time that a new cluster gets for its first requests to z/VM: it subscribes to events and proves
	// fencing, which takes some ten calls.
	warmUp = 10 * time.Second
	// pauseTime is how long a guest is paused. The token has 10 s.
	pauseTime = 8 * time.Second
	// storyServiceCount is the number of services in storyServices: "web" and "vip".
	storyServiceCount = 2
)

// authorize is smapid's option for the user that fences.
func (s site) authorize() string {
	if s == fiveFunctions {
		return "--authorize-fencing"
	}
	return "--authorize"
}

// zvm gives a command to the simulated z/VM.
func (l *lab) zvm(ctx context.Context, words ...string) error {
	args := append([]string{"smapid", "ctl", "--control", zvmSocket}, words...)
	out, err := exec.CommandContext(ctx, l.Haobox, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("smapid ctl %s: %w: %s", words[0], err, out)
	}
	return nil
}

// putDirectoryToSleep makes the directory manager take two minutes, as DirMaint does when it sleeps.
func (l *lab) putDirectoryToSleep(ctx context.Context) error {
	return errors.Join(
		l.zvm(ctx, "fault", "function=Image_Name_Query_DM,do=stall-response,delay=2m"),
		l.zvm(ctx, "fault", "function=Image_Query_DM,do=stall-response,delay=2m"))
}

// gather puts services of haobox on one node: it disables each of them, and enables it there.
func (l *lab) gather(ctx context.Context, on *node, services ...string) error {
	for _, s := range services {
		for _, words := range [][]string{{"-d", s}, {"-e", s, "-m", on.Name}} {
			_, err := on.command(ctx, append([]string{l.Haobox, "clusvcadm"}, words...)...)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// pauses stops all processes of a node again and again: those of the services' node, then those of the other one.
// It counts in how many pauses z/VM was asked for a status, and how many did harm. Harm ends the series.
func (l *lab) pauses(ctx context.Context) error {
	defer func() { l.end(); l.totem = shortToken }()
	l.totem = manualToken // These are corosync's timeouts in a cluster that sets none, as in the manual.
	err := l.startHaobox(ctx, storyServices, "", storyServiceCount)
	if err == nil {
		err = l.gather(ctx, l.nodes[0], "web", "vip")
	}
	if err != nil {
		return err
	}
	pause(ctx, warmUp)
	done, asked, harmful := 0, 0, 0
	for ; done < l.Pauses && err == nil; done++ {
		n := l.nodes[done%2]
		pause(ctx, rand.N(settle)) // A random wait lets the pause find the token in another place each time.
		before := requests("Image_Status_Query")
		n.pause(ctx)
		queries := requests("Image_Status_Query") - before
		asked += min(queries, 1)
		err = l.unharmed(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			harmful++
			err = fmt.Errorf("pause %d, of %s: %w", done+1, n.Name, err)
		}
		fmt.Fprintf(os.Stderr, "pause %d, of %s: %d status queries; harmful so far: %d\n",
			done+1, n.Name, queries, harmful)
	}
	l.add("pauses", float64(done))
	l.add("pauses-asked", float64(asked))
	l.add("pauses-harmful", float64(harmful))
	return err
}

// pause stops the node's processes for pauseTime. Its clock goes on, as that of a guest of z/VM does.
func (n *node) pause(ctx context.Context) {
	proc.StopTree(n.p.PID())
	pause(ctx, pauseTime)
	for _, pid := range proc.Tree(n.p.PID()) {
		_ = syscall.Kill(pid, syscall.SIGCONT) // It may have been fenced.
	}
}

// unharmed waits until corosync would have given up a node that has not come back. Then z/VM must not have been
// asked to switch a guest off, and the first node must still be the one that serves.
func (l *lab) unharmed(ctx context.Context) error {
	from := time.Now()
	c := newClient(ctx, webURL)
	defer c.close()
	givenUpAfter := time.Duration(l.totem.token+l.totem.consensus) * time.Millisecond
	pause(ctx, givenUpAfter-pauseTime+time.Second) // pauseTime has passed already, and the second is a margin.
	if requests("Image_Deactivate")+requests("Image_Recycle") > 0 {
		return errors.New("a node was fenced")
	}
	on, err := c.served(ctx, from, "", anyTime)
	if err != nil {
		return err
	}
	if on != l.nodes[0].Name {
		return fmt.Errorf("the service has moved to %s", on)
	}
	return l.haoboxStarted(ctx, storyServiceCount)
}

// requests counts the calls of a function that this z/VM has finished.
func requests(function string) int {
	text, _ := os.ReadFile(zvmAudit) // Without the file, there has been no call.
	return strings.Count(string(text), `"function":"`+function+`"`)
}
