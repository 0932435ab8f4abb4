package zvm

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
	"github.com/haobox/haobox/platform/transport"
)

// Endpoint is where a SMAPI server listens and how to trust it.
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

// endpoint turns one element of the ip option into an endpoint.
func endpoint(agent, addr string, v *agentproto.Values) (Endpoint, error) {
	e := Endpoint{CAFile: v.Text("ssl_ca"), Insecure: v.Bool("ssl_insecure")}
	for _, scheme := range []string{"unix:", "vsock:", "iucv:"} {
		if rest, ok := strings.CutPrefix(addr, scheme); ok {
			if scheme == "vsock:" && !strings.Contains(rest, ":") {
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

// plainTCP reports whether TLS is off. TLS is the default, as in the Python
// agent; ssl=0 or disable_ssl=1 turn it off, and nothing else ever does.
func plainTCP(v *agentproto.Values) bool {
	if v.Bool("disable_ssl") {
		return true
	}
	return !v.Bool("ssl") && !v.Bool("ssl_secure") && !v.Bool("ssl_insecure")
}

func usagef(format string, args ...any) error {
	return &agentproto.UsageError{Text: fmt.Sprintf(format, args...)}
}
