package libvirt

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

// This file makes a voter of "virsh event". A voter tells fenced early that a guest has ended. Its reports are called
// votes, and have nothing to do with quorum.

// Follow reads the output of "virsh event" from env.Stdin, and reports each guest that fails or stops to this node's
// fenced. It calls undelivered for a report that fenced did not take, and goes on: it outlives a restart of fenced.
// It returns nil when ctx ends, and an error when the input ends. It serves guests that another agent fences.
func Follow(ctx context.Context, env platform.Env, undelivered func(error)) error {
	report := func(q api.VoteRequest) {
		q.Voter = voterName
		err := api.Vote.Call(ctx, api.NewClient(env.FS), q)
		e, refused := errors.AsType[*unixhttp.Error](err)
		notANode := refused && e.Status == http.StatusNotFound && q.Name != ""
		if notANode {
			return // The host has other guests, too.
		}
		if err != nil {
			undelivered(err)
		}
	}
	votes := make(chan api.VoteRequest)
	// Follow does not wait for this goroutine, because a read of env.Stdin cannot be interrupted.
	go readVotes(ctx, env.Stdin, votes)
	for {
		// VoteWatch tells fenced that a voter is watching. That expires after WatchLease, so it is renewed early
		// enough to survive a lost request.
		report(api.VoteRequest{Verb: api.VoteWatch})
		renew, stop := env.Clock.After(fencing.WatchLease / 3)
		select {
		case <-renew:
		case <-ctx.Done():
			stop()
			return nil
		case q, more := <-votes:
			stop()
			if ctx.Err() != nil {
				return nil // That closes votes, too.
			}
			if !more {
				return errors.New("virsh has exited, so failures are no longer reported; start both again")
			}
			report(q)
		}
	}
}

// ParseEvent reads a line of "virsh event". ok is true only for a kernel panic and for the end of a guest. libvirt
// also calls a guest stopped that has migrated or was saved, but that guest lives on. A guest that runs a crash kernel
// is not reported either, so that it can finish its dump.
func ParseEvent(line string) (q api.VoteRequest, ok bool) {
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

func readVotes(ctx context.Context, events io.Reader, votes chan<- api.VoteRequest) {
	defer close(votes)
	for lines := bufio.NewScanner(events); lines.Scan(); {
		q, ok := ParseEvent(lines.Text())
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
