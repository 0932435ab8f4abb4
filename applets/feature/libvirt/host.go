package libvirt

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/agentproto"
)

// unlimited takes the place of a limit of 0, which means no limit in the Fence Agent API. Our choice.
const unlimited = time.Hour

// transports has the default port of each way to libvirt, and the parameters that its URI may have.
// Source: libvirt.org/uri.html.
var transports = map[string]struct {
	port       string
	parameters []string
}{
	"unix": {"", []string{"socket"}},
	"ssh":  {"22", []string{"socket", "keyfile", "known_hosts"}},
	"tls":  {"16514", []string{"pkipath"}},
	"tcp":  {"16509", nil},
}

// Host is one libvirt daemon, and the way to it.
type Host struct {
	// URI is as the user wrote it. It has no password.
	URI string

	transport string // It is a key of transports.
	address   string // It is HOST:PORT, or "" for unix.
	name      string // It is the URI that the daemon opens, such as qemu:///system.
	// These are "" for their defaults.
	user, socket, keyFile, knownHosts, pkiPath string
	// lookupLimit bounds the name service, loginLimit the whole login after that, and answerLimit one question.
	lookupLimit, loginLimit, answerLimit time.Duration
}

func usagef(format string, args ...any) error {
	return &agentproto.UsageError{Text: "Failed: " + fmt.Sprintf(format, args...)}
}

// limit returns an option in seconds that bounds a wait.
func limit(v *agentproto.Values, name string) time.Duration {
	return cmp.Or(v.Limit(name), unlimited)
}

// Hosts returns the hosts that the agent's options name. The error is an [agentproto.UsageError].
func Hosts(v *agentproto.Values) ([]Host, error) {
	var hosts []Host
	for text := range strings.FieldsSeq(strings.ReplaceAll(v.Text("uri"), ",", " ")) {
		h, err := parseURI(text)
		if err != nil {
			return nil, err
		}
		h.keyFile = cmp.Or(h.keyFile, v.Text("identity_file"))
		h.knownHosts = cmp.Or(h.knownHosts, v.Text("known_hosts"))
		h.lookupLimit = agentproto.LookupLimit(v)
		h.loginLimit, h.answerLimit = limit(v, "login_timeout"), limit(v, "shell_timeout")
		if !slices.Contains(hosts, h) {
			hosts = append(hosts, h)
		}
	}
	if len(hosts) == 0 {
		return nil, usagef("You have to enter uri, such as qemu+ssh://USER@HOST/system")
	}
	return hosts, nil
}

// parseURI reads one URI. An error repeats it only if it is known to hold no password.
func parseURI(text string) (Host, error) {
	u, err := url.Parse(text)
	isURI := err == nil && u.Scheme != ""
	if !isURI || !slices.Contains([]string{"/system", "/session"}, u.Path) {
		return Host{}, usagef("uri is not of the form qemu+ssh://USER@HOST/system, or qemu:///system")
	}
	if _, has := u.User.Password(); has {
		return Host{}, usagef("uri has a password, which is never used; log in with a key, see identity_file")
	}
	driver, transport, _ := strings.Cut(u.Scheme, "+")
	switch {
	case transport == "" && u.Host == "":
		transport = "unix"
	case transport == "":
		transport = "tls"
	}
	way, known := transports[transport]
	query, err := url.ParseQuery(u.RawQuery)
	switch {
	case driver != "qemu" || !known:
		return Host{}, usagef("uri begins with %s; use qemu, qemu+ssh, qemu+tls, qemu+tcp or qemu+unix", u.Scheme)
	case err != nil:
		return Host{}, usagef("the parameters of uri are not of the form NAME=VALUE&NAME=VALUE")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(way.parameters, name) {
			return Host{}, usagef("uri has the parameter %q, which is not supported with %s; leave it out",
				name, transport)
		}
	}
	h := Host{
		URI: text, transport: transport, name: "qemu://" + u.Path, user: u.User.Username(),
		socket: query.Get("socket"), keyFile: query.Get("keyfile"), knownHosts: query.Get("known_hosts"),
		pkiPath: query.Get("pkipath"),
	}
	sessionOfUnknownUser := u.Path == "/session" && h.socket == ""
	switch {
	case transport == "unix" && u.Host != "":
		return Host{}, usagef("uri %s names a host, but unix is local; use qemu+ssh", text)
	case transport == "unix" && sessionOfUnknownUser:
		return Host{}, usagef("uri %s does not say whose session it is; add ?socket=FILE", text)
	case transport != "unix" && u.Hostname() == "":
		return Host{}, usagef("uri %s names no host", text)
	case transport != "unix":
		h.address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), way.port))
	}
	return h, nil
}

// sockets returns the sockets at which the daemon may listen: that of QEMU's own daemon, and that of libvirtd. It
// returns nil for a user's session without the parameter socket, which parseURI refuses for the transport unix.
func (h Host) sockets() []string {
	switch {
	case h.socket != "":
		return []string{h.socket}
	case h.name == "qemu:///system":
		return []string{"/run/libvirt/virtqemud-sock", "/run/libvirt/libvirt-sock"}
	}
	return nil
}
