package zvm

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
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
				usagef("Failed: '%s' is not a z/VM user id for the SMAPI server: 1 to 8 characters without blanks",
					addr)
		}
		e.Text = "iucv:" + name
		return e, nil
	}
	host, port, err := hostPort(addr, v.Text("ipport"))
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

// hostPort splits an address that may carry a port of its own: HOST,
// HOST:PORT, [V6]:PORT, [V6] or V6. The host comes back ready to be joined
// with a port.
func hostPort(addr, port string) (string, string, error) {
	host := addr
	if _, err := netip.ParseAddr(addr); err != nil {
		if h, p, ok := strings.Cut(addr, ":"); ok && !strings.HasPrefix(addr, "[") {
			host, port = h, p
		} else if h, p, ok := strings.Cut(addr, "]"); ok && strings.HasPrefix(addr, "[") {
			host = h[1:]
			if p != "" {
				port = strings.TrimPrefix(p, ":")
			}
		}
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return "", "", usagef("Failed: '%s' of address '%s' is not a TCP port: 1 to 65535", port, addr)
	}
	if host == "" || strings.ContainsAny(host, " \t/[]") {
		return "", "", usagef("Failed: '%s' is not a host name or address", addr)
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host, port, nil
}

func usagef(format string, args ...any) error {
	return &agentproto.UsageError{Text: fmt.Sprintf(format, args...)}
}
