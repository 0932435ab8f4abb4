// This file waits until a server that has been started answers a request in its own protocol. A server that is still
// working, as in a crash recovery, gets more time than one that is idle.

package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// databaseStartup is the default of the parameter startup_wait, as the agents' metadata states it. Our choice.
	databaseStartup = 5 * time.Minute
	// recoveryLimit is the time limit for the start of a server that stays busy. Our choice: half of agents.LongLimit.
	recoveryLimit = time.Hour
	// answerLimit is the time limit for one answer. Our choice.
	answerLimit = 10 * time.Second
)

// The requests that test a server. None needs an account or reaches an application. A refusal is an answer, too.
const (
	// httpRequest has no Host, so it is refused (RFC 9112, 3.2). A port that speaks TLS refuses
	// it, too, but only for GET, HEAD, POST and PUT: with other methods, OpenSSL just hangs up.
	httpRequest = "HEAD / HTTP/1.1\r\n\r\n"
	// proxiedRequest is for a port behind a load balancer (HAProxy's "The PROXY protocol", 2.1).
	proxiedRequest = "PROXY TCP4 127.0.0.1 127.0.0.1 1 1\r\n" + httpRequest
	// dnsRequest asks for the SOA of the root, without recursion (RFC 1035, 4.1 and 4.2.2).
	dnsRequest = "\x00\x11" + "hb\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00" + "\x00\x00\x06\x00\x01"
	// smbRequest offers all versions of the protocol (MS-SMB2, 3.2.4.2.2.1): length, header, dialects.
	smbRequest = "\x00\x00\x00\x45" + "\xffSMB\x72\x00\x00\x00\x00\x18\x01\xc8" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" +
		"\x00\x22\x00" + "\x02NT LM 0.12\x00\x02SMB 2.002\x00\x02SMB 2.???\x00"
	// postgresRequest is the StartupMessage of protocol 3.0, as pg_isready(1) sends it.
	postgresRequest = "\x00\x00\x00\x15" + "\x00\x03\x00\x00" + "user\x00haobox\x00\x00"
)

// readinessCheck says how a server is asked whether it answers.
type readinessCheck struct {
	agents.Asker
	// request is sent to the server.
	request string
	// fallback is sent if that gets no answer. It may be "".
	fallback string
	// preferUnix prefers the server's unix sockets, which no firewall closes.
	preferUnix bool
	// checkProcess returns an error while it is too early to ask a process. It may be nil.
	checkProcess func(c *agents.Call, pid int) error
	// checkReply returns an error for an answer that means "not yet". It may be nil.
	checkReply func(answer string) error
}

// startupWait returns the parameter startup_wait. The value 0 also means the default, because a start that does not
// wait could not know its result.
func startupWait(c *agents.Call) (time.Duration, error) {
	d, err := c.Seconds("startup_wait", databaseStartup)
	return cmp.Or(d, databaseStartup), err
}

// runningPID returns the server's main process, or an error if there is none.
func (s *server) runningPID(c *agents.Call) (int, error) {
	pid, state := s.readPID(c)
	if state != pidAlive {
		return 0, fmt.Errorf("no running process in %s", s.pidFile)
	}
	return pid, nil
}

// checkAnswers returns nil if the server answers at one of the places where it listens.
func (s *server) checkAnswers(ctx context.Context, c *agents.Call) error {
	pid, err := s.runningPID(c)
	if err == nil && s.readiness.checkProcess != nil {
		err = s.readiness.checkProcess(c, pid)
	}
	if err != nil {
		return err
	}
	for _, at := range endpoints(c, pid, s.readiness.preferUnix) {
		limited, cancel := platform.WithLimit(ctx, answerLimit)
		answer, failure := s.readiness.Ask(limited, at.network, at.address, s.readiness.request)
		if failure != nil && s.readiness.fallback != "" {
			answer, failure = s.readiness.Ask(limited, at.network, at.address, s.readiness.fallback)
		}
		cancel()
		switch {
		case failure != nil:
			err = errors.Join(err, failure)
		case s.readiness.checkReply != nil:
			return s.readiness.checkReply(string(answer))
		default:
			return nil
		}
	}
	if err == nil {
		return fmt.Errorf("process %d is not listening", pid)
	}
	return fmt.Errorf("no answer: %w", err)
}

// awaitReady waits until the server answers. gone reports whether the server has exited. If gone is nil, the pid file
// must exist already, and the end of its process counts.
//
// It waits in rounds of half the limit. The first round is always granted. After each further round without an answer,
// it gives up if the server was idle in that round, or if the longest wait for a recovery is over.
func (s *server) awaitReady(ctx context.Context, c *agents.Call, limit time.Duration, gone func() bool) error {
	if gone == nil {
		gone = func() bool { _, err := s.runningPID(c); return err != nil }
	}
	watch, logged := platform.StartStopwatch(c.Env.Clock, limit), false
	defer watch.Stop()
	waited := func() time.Duration { return watch.Elapsed().Round(time.Second) }
	var err error
	// over asks the server once, and reports whether the wait has ended. It leaves the result in err.
	over := func() bool {
		err = s.checkAnswers(ctx, c)
		if err != nil && gone() {
			err = errEnded
		}
		if err == nil {
			return true
		}
		if !logged && waited() >= agents.SignalWait {
			c.Noticef("Waiting for %s to answer, for %v or as long as it is busy: %v", c.Instance(),
				phrase.Duration(limit), err)
			logged = true
		}
		return errors.Is(err, errEnded)
	}
	// If we interrupted a crash recovery, it would start again on the next node and be interrupted there too. So the
	// limit applies only to a server that was idle during the second half of it.
	longestWait, roundLength := max(limit, recoveryLimit), max(limit/2, time.Second)
	if c.Dialect == agents.OCF { // Pacemaker kills an agent at its timeout, so the wait must end before that.
		longestWait = c.Budget(longestWait)
	}
	// round polls for one round, and reports whether the wait has ended.
	round := func() bool { return c.Poll(ctx, agents.PollInterval, min(roundLength, longestWait-waited()), over) }
	if round() {
		return err
	}
	for before := s.workDone(c); !round(); {
		now := s.workDone(c)
		outOfTime := waited() >= longestWait || ctx.Err() != nil
		if outOfTime || !now.BusySince(before, roundLength) {
			return fmt.Errorf("the server does not answer after %v: %w", phrase.Duration(waited()), err)
		}
		before = now
	}
	return err
}

var errEnded = errors.New("the server exited before it answered")

// workDone returns what the processes of the server have done so far.
func (s *server) workDone(c *agents.Call) platform.Work {
	main, _ := s.runningPID(c) // It is 0 if there is none. The other processes still count then.
	known := s.leftovers(c, main)
	return c.Work(c.PIDs(func(pid int) bool {
		mine, _ := c.OwnsProcess(pid) // It need not be certain, because nothing is killed.
		if pid == main || slices.Contains(known, pid) {
			return true
		}
		return mine && s.runsProgram(c, pid)
	}))
}
