// Package transport dials and listens by the text of an endpoint, so that a
// command has one option for all the ways to a server:
//
//	tcp:HOST:PORT        TCP; tcp4: and tcp6: are one family only
//	tls:HOST:PORT        TLS over TCP; tls4: and tls6: likewise
//	iucv:GUEST:PROGRAM   a program in another z/VM guest
//	vsock:CID:PORT       a virtual machine's host, or the other way round
//	unix:PATH            a socket in the file system; unix:NAME@PATH tells
//	                     the server a name, see PeerName
//
// An IPv6 address goes in brackets when a port follows. To listen, HOST may
// be empty (all addresses), an IUCV endpoint is iucv:PROGRAM, a vsock endpoint
// is vsock:PORT, and port 0 is any free one.
//
// The package knows nothing of what is spoken on a connection.
package transport

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// The schemes of an endpoint.
const (
	TCP   = "tcp"
	TLS   = "tls"
	IUCV  = "iucv"
	VSock = "vsock"
	Unix  = "unix"
)

// These are the sizes of port numbers.
const (
	tcpPortBits   = 16
	vsockPortBits = 32
)

// ErrEndpoint means that the text is not an endpoint.
var ErrEndpoint = errors.New("not an endpoint")

// Endpoint says where to connect or listen.
type Endpoint struct {
	// Scheme is one of the constants above.
	Scheme string
	// Family is 4 or 6 for that IP version only, 0 for both.
	Family int
	// Host is a host name or address, a z/VM guest, or a path.
	Host string
	// Port is a TCP or vsock port.
	Port uint32
	// CID is the context id of a vsock endpoint.
	CID uint32
	// Program is the name an IUCV program listens by.
	Program string
	// Name is what a client of a unix socket calls itself; see PeerName.
	Name string
}

// Defaults fill what an endpoint leaves out.
type Defaults struct {
	// Port is for TCP, TLS and vsock; 0 makes the port required.
	Port uint32
	// Program is for IUCV; "" makes it required.
	Program string
}

// Parse reads the endpoint of a server to connect to. The error wraps
// ErrEndpoint.
func Parse(text string, def Defaults) (Endpoint, error) {
	e, rest, err := cutScheme(text)
	if err != nil {
		return e, err
	}
	switch e.Scheme {
	case TCP, TLS:
		err = e.hostPort(rest, def)
		if err == nil && e.Host == "" {
			err = errors.New("the host is missing")
		}
		if err == nil && e.Port == 0 {
			err = errors.New("port 0 is only for a listener")
		}
	case IUCV:
		e.Host, e.Program, _ = strings.Cut(rest, ":")
		e.Host, e.Program = strings.ToUpper(e.Host), cmp.Or(strings.ToUpper(e.Program), def.Program)
		switch {
		case e.Host == "":
			err = errors.New("the guest is missing")
		case e.Program == "":
			err = errors.New("the program is missing")
		}
	case VSock:
		cid, port, found := strings.Cut(rest, ":")
		e.CID, err = parseCID(cid)
		if err == nil {
			e.Port, err = parsePort(port, found, def.Port, vsockPortBits)
		}
	case Unix:
		if name, path, ok := strings.Cut(rest, "@"); ok && !strings.Contains(name, "/") {
			e.Name, rest = name, path
		}
		e.Host = rest
		if e.Host == "" {
			err = errors.New("the path is missing")
		}
	}
	return e, wrapParseError(text, err)
}

// ParseListen reads the endpoint of a listener. The error wraps ErrEndpoint.
func ParseListen(text string, def Defaults) (Endpoint, error) {
	e, rest, err := cutScheme(text)
	if err != nil {
		return e, err
	}
	switch e.Scheme {
	case TCP, TLS:
		err = e.hostPort(rest, def)
	case IUCV:
		e.Program = cmp.Or(strings.ToUpper(rest), def.Program)
		switch {
		case e.Program == "":
			err = errors.New("the program is missing")
		case strings.Contains(e.Program, ":"):
			err = errors.New("a listener is iucv:PROGRAM; the guest is always this one")
		}
	case VSock:
		e.CID = VSockAny
		e.Port, err = parsePort(rest, rest != "", def.Port, vsockPortBits)
	case Unix:
		e.Host = rest
		if e.Host == "" {
			err = errors.New("the path is missing")
		}
	}
	return e, wrapParseError(text, err)
}

// wrapParseError adds the text of the endpoint and ErrEndpoint to err. It returns nil if err is nil.
func wrapParseError(text string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%q: %w: %w", text, ErrEndpoint, err)
}

// cutScheme takes the scheme, with its family, off the front.
func cutScheme(text string) (Endpoint, string, error) {
	scheme, rest, found := strings.Cut(text, ":")
	e := Endpoint{Scheme: strings.ToLower(scheme)}
	if base, ok := strings.CutSuffix(e.Scheme, "4"); ok {
		e.Scheme, e.Family = base, 4
	} else if base, ok := strings.CutSuffix(e.Scheme, "6"); ok {
		e.Scheme, e.Family = base, 6
	}
	isIP := e.Scheme == TCP || e.Scheme == TLS
	isOther := e.Family == 0 && slices.Contains([]string{IUCV, VSock, Unix}, e.Scheme) // These take no 4 or 6.
	known := isIP || isOther
	if found && known {
		return e, rest, nil
	}
	return Endpoint{}, "", wrapParseError(text, errors.New("the scheme must be tcp, tls, iucv, vsock or unix"))
}

// hostPort reads HOST, HOST:PORT, [HOST] or [HOST]:PORT. An IPv6 address
// without brackets is a host without a port.
func (e *Endpoint) hostPort(s string, def Defaults) (err error) {
	host, port, hasPort := s, "", false
	switch {
	case strings.HasPrefix(s, "["):
		end := strings.IndexByte(s, ']')
		if end < 0 {
			return errors.New("']' is missing")
		}
		host, port = s[1:end], s[end+1:]
		port, hasPort = strings.CutPrefix(port, ":")
		if !hasPort && port != "" {
			return errors.New("expected ':' and a port after ']'")
		}
	case strings.Count(s, ":") == 1:
		host, port, hasPort = strings.Cut(s, ":")
	}
	if strings.ContainsAny(host, " \t\r\n/@[]") {
		return fmt.Errorf("%q is not a host name or address", host)
	}
	e.Host = host
	e.Port, err = parsePort(port, hasPort, def.Port, tcpPortBits)
	return err
}

// parsePort reads a port that fits into a number of bits. given says that the endpoint has a field for the port, even
// an empty one. A missing or empty port is def, or an error if def is 0.
func parsePort(s string, given bool, def uint32, bits int) (uint32, error) {
	if !given && def == 0 {
		return 0, errors.New("the port is missing")
	}
	omitted := !given || s == ""
	if omitted && def != 0 {
		return def, nil
	}
	n, err := strconv.ParseUint(s, 10, bits)
	if err != nil {
		return 0, fmt.Errorf("port %q is not a number from 0 to %d", s, uint64(1)<<bits-1)
	}
	return uint32(n), nil
}

// parseCID reads a context id: a number, "local" or "host".
func parseCID(s string) (uint32, error) {
	switch s {
	case "local":
		return VSockLocal, nil
	case "host":
		return VSockHost, nil
	}
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("context id %q is not a number, 'local' or 'host'", s)
	}
	return uint32(n), nil
}

// String returns the text of the endpoint, with everything spelled out.
func (e Endpoint) String() string {
	scheme := e.Scheme
	if e.Family != 0 {
		scheme += strconv.Itoa(e.Family)
	}
	port := strconv.FormatUint(uint64(e.Port), 10)
	switch e.Scheme {
	case IUCV:
		if e.Host == "" {
			return scheme + ":" + e.Program
		}
		return scheme + ":" + e.Host + ":" + e.Program
	case VSock:
		if e.CID == VSockAny {
			return scheme + ":" + port
		}
		return scheme + ":" + strconv.FormatUint(uint64(e.CID), 10) + ":" + port
	case Unix:
		// Without an empty name before it, the start of a path such as a@b would be read as the name.
		before, _, found := strings.Cut(e.Host, "@")
		ambiguous := found && !strings.Contains(before, "/")
		if e.Name != "" || ambiguous {
			return scheme + ":" + e.Name + "@" + e.Host
		}
		return scheme + ":" + e.Host
	}
	return scheme + ":" + net.JoinHostPort(e.Host, port)
}

// IsAddress reports whether Host is an IP address, which needs no name service.
func (e Endpoint) IsAddress() bool {
	_, err := netip.ParseAddr(e.Host)
	return err == nil
}

// network is the name of the network for package net.
func (e Endpoint) network() string {
	if e.Family != 0 {
		return "tcp" + strconv.Itoa(e.Family)
	}
	return "tcp"
}

// address is HOST:PORT for package net.
func (e Endpoint) address() string {
	return net.JoinHostPort(e.Host, strconv.FormatUint(uint64(e.Port), 10))
}
