package zvm

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform/transport"
)

// Endpoint says where a server of SMAPI, z/VM's Systems Management API, listens, and how to trust it.
type Endpoint struct {
	// Text is "tcp:HOST:PORT", "tls:HOST:PORT" (tcp4, tcp6, tls4, tls6 for one
	// kind of address only), "iucv:GUEST", "vsock:CID:PORT" or "unix:PATH".
	Text string
	// CAFile replaces the system's trusted authorities; Insecure verifies
	// nothing.
	CAFile   string
	Insecure bool
	// Pinned are further certificates to trust.
	Pinned []transport.Fingerprint
	// Warn is told what is outdated about a connection with TLS.
	Warn func(text string)
}

// endpoint turns one address of the fence agent's option ip into an endpoint. v has the agent's other options. An
// address without a scheme names a host, except for the agent IUCV (fence_zvm). That agent uses z/VM's own channel
// between guests, so its address is the user ID of the guest that runs the server.
func endpoint(agent, addr string, v *agentproto.Values) (Endpoint, error) {
	e := Endpoint{CAFile: v.Text("ssl_ca"), Insecure: v.Bool("ssl_insecure")}
	for _, scheme := range []string{"unix:", "vsock:", "iucv:"} {
		if rest, ok := strings.CutPrefix(addr, scheme); ok {
			if scheme == "vsock:" && !strings.Contains(rest, ":") { // The address has no port of its own.
				addr += ":" + v.Text("ipport")
			}
			e.Text = addr
			return e, nil
		}
	}
	if agent == IUCV {
		name := strings.ToUpper(addr)
		if !smapi.ValidUserID(name) {
			return e,
				usagef("Failed: '%s' is not a z/VM user id for the SMAPI server: 1 to 8 characters without spaces",
					addr)
		}
		e.Text = "iucv:" + name
		return e, nil
	}
	host, port, err := agentproto.HostPort(addr, v.Text("ipport"))
	if err != nil {
		return e, err
	}
	e.Pinned, err = agentproto.Pinned(v)
	if err != nil {
		return e, err
	}
	scheme := "tls"
	if plainTCP(v) {
		scheme = "tcp"
	}
	switch {
	case v.Bool("inet4_only"):
		scheme += "4"
	case v.Bool("inet6_only"):
		scheme += "6"
	}
	e.Text = scheme + ":" + host + ":" + port
	return e, nil
}

// plainTCP reports whether TLS is off. As in the Python agent, the option ssl defaults to 1. disable_ssl=1 always
// turns TLS off. ssl=0 does so unless ssl_secure or ssl_insecure is set, because each of those asks for TLS too.
func plainTCP(v *agentproto.Values) bool {
	if v.Bool("disable_ssl") {
		return true
	}
	return !v.Bool("ssl") && !v.Bool("ssl_secure") && !v.Bool("ssl_insecure")
}

func usagef(format string, args ...any) error {
	return &agentproto.UsageError{Text: fmt.Sprintf(format, args...)}
}
