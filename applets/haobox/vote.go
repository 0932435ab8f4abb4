package haobox

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// vote is "haobox vote": it passes on what a hypervisor or a monitor knows about nodes.
func (t tool) vote() *cli.Command {
	return &cli.Command{
		Name:      "vote",
		Usage:     "tell fenced that a node is down before corosync notices",
		ArgsUsage: "watch | failed NODE | off NODE",
		Description: "Run it on every node. \"watch\" promises reports for the next 90 seconds. " +
			"\"failed\" reports a node that has power\n" +
			"but cannot run, \"off\" one that has no power. fenced checks each report before it acts. " +
			"For KVM guests:\n" +
			"virsh -c URI event --event lifecycle --loop | haobox vote --virsh",
		Flags: []cli.Flag{&cli.BoolFlag{
			Name: "virsh", Usage: "read the output of \"virsh event\" from standard input",
		}},
		Action: t.castVote,
	}
}

func (t tool) castVote(c *cli.Context) error {
	q := api.VoteRequest{Verb: api.VoteVerb(c.Args().Get(0)), Name: c.Args().Get(1), Voter: "haobox vote"}
	if c.NArg() > 2 || c.Bool("virsh") == c.Args().Present() {
		return exit.Errorf(cmdline.ExitUsage, "haobox vote: use one of: watch, failed NODE, off NODE, --virsh")
	}
	if c.Bool("virsh") {
		return t.followVirsh(c.Context)
	}
	if err := q.Check(); err != nil {
		return exit.Errorf(cmdline.ExitUsage, "haobox vote: %v", err)
	}
	if err := t.daemons().Vote(c.Context, q); err != nil {
		return cmdline.Fail("haobox vote: tell fenced: %v", err)
	}
	return nil
}

// followVirsh votes for as long as virsh reports. It outlives a restart of fenced.
func (t tool) followVirsh(ctx context.Context) error {
	tell := func(q api.VoteRequest) {
		q.Voter = "libvirt"
		err := t.daemons().Vote(ctx, q)
		if e, is := errors.AsType[*unixhttp.Error](err); is && e.Status == http.StatusNotFound && q.Name != "" {
			return // the host has other guests, too
		}
		if err != nil {
			fmt.Fprintf(t.env.Stderr, "haobox vote: tell fenced: %v\n", err)
		}
	}
	votes := make(chan api.VoteRequest)
	go t.readVirsh(ctx, votes)
	for {
		tell(api.VoteRequest{Verb: api.VoteWatch})
		renew, stop := t.env.Clock.After(fencing.WatchLease / 3)
		select {
		case <-renew:
		case <-ctx.Done():
			stop()
			return nil
		case q, more := <-votes:
			stop()
			if !more {
				return cmdline.Fail("haobox vote: virsh has ended, so failures are no longer reported; " +
					"start both again")
			}
			tell(q)
		}
	}
}

// virshVote reads a line of "virsh event". A guest that migrates or is saved also counts
// as stopped for libvirt, but lives on. One that runs a crash kernel may finish its dump.
func virshVote(line string) (q api.VoteRequest, ok bool) {
	_, rest, _ := strings.Cut(line, "event 'lifecycle' for domain ")
	name, what, _ := strings.Cut(rest, ": ")
	switch what {
	case "Crashed Panicked":
		q.Verb = api.VoteFailed
	case "Stopped Shutdown", "Stopped Destroyed", "Stopped Crashed", "Stopped Failed":
		q.Verb = api.VoteOff
	}
	q.Name = strings.Trim(name, "'")
	return q, q.Verb != ""
}

func (t tool) readVirsh(ctx context.Context, votes chan<- api.VoteRequest) {
	defer close(votes)
	for lines := bufio.NewScanner(t.env.Stdin); lines.Scan(); {
		q, ok := virshVote(lines.Text())
		if !ok {
			continue
		}
		select {
		case votes <- q:
		case <-ctx.Done():
			return
		}
	}
}
