//go:build linux

// This file tells a refused password from a device that was not reached. Only a refusal holds later logins back, so an
// outage of the device must not be taken for one.

package fenceexec

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// reachLimit bounds the connection that shows whether a device is there. Ours: ARP gives up after 3 s.
const reachLimit = 4 * time.Second

// guessedPort stands in for a TCP port that is not known. Any port will do to find out whether there is a route.
const guessedPort = "443"

// datagramPorts are those of SNMP and IPMI, which do not use TCP.
var datagramPorts = []string{"161", "623"}

// answering has an entry for each guessed address at which a test has worked. It says whether the device has answered
// a connection there, if only with a reset.
var answering sync.Map

// verdictOf says what the end of an agent means for its password. Our own agents say when it was refused. Most others
// have one text for a device that is away and for one that refuses the login, so the verdict is a guess. In doubt, a
// test counts as refused, because it must not lock the account. A fencing does not, because services wait for it.
func (r Runner) verdictOf(ctx context.Context, s method.Start, ev method.Ended) api.LoginVerdict {
	isUrgent := r.Urgent != nil && thirdPartyFences(s) // A test has that urge too.
	switch {
	case ev.Failure != method.ExitedItself:
		return api.VerdictUnknown
	case s.Answered(ev):
		return api.VerdictAccepted
	case ev.Cause.Has(fence.PasswordRefused):
		return api.VerdictRefused
	// PasswordID is "" for our own agents, and for an agent that sends no password.
	case PasswordID(s) == "", ev.Cause.Has(fence.CauseUnreachable), isUrgent && !ev.Cause.Has(fence.CauseMayBeLogin):
		return api.VerdictUnknown
	}
	address, sure := r.addressOf(ctx, s)
	usuallyAnswers, _ := answering.Load(address)
	if presenceAt(ctx, address).isAway(sure, isUrgent || usuallyAnswers == true) {
		return api.VerdictUnknown
	}
	return api.VerdictRefused
}

// learnPresence finds out, once, how a device that works responds at a guessed port. Its silence there can then tell
// that it is away.
func (r Runner) learnPresence(ctx context.Context, s method.Start) {
	address, sure := r.addressOf(ctx, s)
	if _, known := answering.Load(address); !sure && !known {
		p := presenceAt(ctx, address)
		answering.Store(address, p == listening || p == closed)
	}
}

// presence is what a TCP connection shows of a device.
type presence int

const (
	untold    presence = iota // There is no address to try.
	listening                 // It takes the connection.
	closed                    // It is there, but the port is closed.
	silent                    // It is away, or a firewall drops the connection.
	noRoute                   // The network or DNS has failed.
)

// isAway reports whether the device counts as unreachable. sure says that the agent uses the port that was tried.
func (p presence) isAway(sure, silenceCounts bool) bool {
	switch p {
	case closed:
		return sure
	case silent:
		return sure || silenceCounts
	}
	return p == noRoute
}

// presenceAt opens a TCP connection, and sends nothing.
func presenceAt(ctx context.Context, address string) presence {
	if address == "" {
		return untold
	}
	limited, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(limited, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return presenceOf(err, ctx.Err() != nil)
}

// presenceOf reads the result of a connection. gaveUp says that the caller has, which says nothing about the device.
func presenceOf(err error, gaveUp bool) presence {
	dnsErr, isDNS := errors.AsType[*net.DNSError](err)
	switch {
	case err == nil:
		return listening
	case gaveUp, isDNS && dnsErr.IsNotFound: // The agent may have a source of names that Go lacks.
		return untold
	case isDNS, errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		return noRoute
	case errors.Is(err, syscall.ECONNREFUSED):
		return closed
	}
	return silent
}

// addressOf returns the host and the port of a third-party agent's device, or "". sure is as for portOf.
func (r Runner) addressOf(ctx context.Context, s method.Start) (address string, sure bool) {
	port, sure := r.portOf(ctx, s)
	host, port, err := agentproto.HostPort(optionsOf(s).Get("ip"), port)
	if err != nil {
		return "", false
	}
	return host + ":" + port, sure // An IPv6 host has its brackets.
}

// portOf returns the port of a third-party agent's device. sure says that the agent connects to it with TCP.
// Otherwise the port is only a guess.
func (r Runner) portOf(ctx context.Context, s method.Start) (port string, sure bool) {
	options := optionsOf(s)
	// usual is the default port in the agent's metadata, or "".
	usual, _ := declaredDefault(metadataOf(ctx, r.Env, s.Agent, switchesLimit), "ipport")
	if slices.Contains(datagramPorts, usual) || slices.Contains(datagramPorts, options.Get("ipport")) {
		return guessedPort, false
	}
	isSet := func(name string) bool {
		on, _ := agentproto.ParseBool(options.Get(name)) // Anything but a true value counts as off.
		return on
	}
	switch {
	case options.Get("ipport") != "":
		return options.Get("ipport"), true
	case isSet("ssh"), isSet("secure"):
		return "22", true
	case usual == "80" && slices.ContainsFunc([]string{"ssl", "ssl_secure", "ssl_insecure"}, isSet):
		return "443", true
	}
	return cmp.Or(usual, guessedPort), usual != ""
}
