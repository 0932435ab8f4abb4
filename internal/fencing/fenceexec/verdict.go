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
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/fencing/method"
)

// reachLimit bounds the connection that shows whether a device is there. Ours: ARP gives up after 3 s.
const reachLimit = 4 * time.Second

// guessedPort stands in for a TCP port that is not known. Any port will do to find out whether there is a route.
const guessedPort = "443"

// datagramPorts are those of SNMP and IPMI, which do not use TCP.
var datagramPorts = []string{"161", "623"}

// verdictOf says what the end of an agent means for its password. Our own agents say when it was refused. Most others
// have one text for a device that is away and for one that refuses the login, so their failure counts as a refusal
// unless the device is seen to be away.
func (r Runner) verdictOf(ctx context.Context, s method.Start, ev method.Ended) api.LoginVerdict {
	switch {
	case ev.Failure != method.ExitedItself:
		return api.VerdictUnknown
	case s.Answered(ev):
		return api.VerdictAccepted
	case api.PasswordRefused(ev.Detail):
		return api.VerdictRefused
	// PasswordID is "" for our own agents, and for an agent that sends no password.
	case PasswordID(s) == "", api.Unreachable(ev.Detail), r.isAway(ctx, s):
		return api.VerdictUnknown
	}
	return api.VerdictRefused
}

// isAway reports whether the device of a third-party agent is seen to be unreachable. It opens a TCP connection, and
// sends nothing. In doubt it returns false, because repeating a refused password could lock the account. So if the
// port is only a guess, a closed or silent port does not count, but a missing route or a failure of DNS does.
func (r Runner) isAway(ctx context.Context, s method.Start) bool {
	port, sure := r.portOf(ctx, s)
	host, port, err := agentproto.HostPort(optionsOf(s).Get("ip"), port)
	if err != nil {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(limited, "tcp", host+":"+port) // An IPv6 host has its brackets.
	if err == nil {
		conn.Close()
		return false
	}
	dnsErr, _ := errors.AsType[*net.DNSError](err)
	if dnsErr != nil {
		// A name that is not found proves nothing, because the agent may have a source of names that Go lacks.
		return !dnsErr.IsNotFound
	}
	if ctx.Err() != nil { // The caller has given up, which says nothing about the device.
		return false
	}
	noRoute := errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH)
	return sure || noRoute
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
