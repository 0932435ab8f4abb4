package resource

import (
	"cmp"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// HealthCheckElement is the child of a service or virtual machine that describes its health check. It is not a
// resource, so it comes, changes and goes without a restart.
const HealthCheckElement = "healthcheck"

// IsSetting reports whether an element of this name describes its parent, and is not a resource itself.
func IsSetting(element string) bool { return element == "action" || element == HealthCheckElement }

// NoCA is the value of HealthCheck.CA that accepts any certificate.
const NoCA = "none"

// These are the types of a health check, as Kubernetes names them. Both recover a server that does not answer.
const (
	// ReadinessCheck only reports a server that answers with an error. It is the default.
	ReadinessCheck = "readiness"
	// LivenessCheck recovers that too.
	LivenessCheck = "liveness"
)

// These are the defaults of a health check. Our choice.
const (
	DefaultHealthInterval  = 3 * time.Second
	DefaultHealthTimeout   = 3 * time.Second
	DefaultHealthThreshold = 3
	DefaultHealthGrace     = time.Minute
)

// HealthCheck is what <healthcheck> says, with the defaults filled in. It can be compared with ==.
type HealthCheck struct {
	// URL has the scheme http, https or tcp, or is "". Without a host it means Address.
	URL string `json:"url"`
	// Command is a command line whose exit status 0 passes, or "". A check has a URL or a command, not both.
	Command string `json:"command"`
	// Status lists the HTTP statuses that pass, such as "200-299,401". "" means 200 to 399.
	Status string `json:"status"`
	// Text must occur in the page, unless it is "".
	Text string `json:"text"`
	// Host is the Host header and the name that the certificate must have. "" means the host of the URL.
	Host string `json:"host"`
	// CA is the path of a PEM file with the certificates to trust, or NoCA. "" means those of the system.
	CA string `json:"ca"`
	// Interval is the time from the beginning of one attempt to that of the next. Timeout limits one attempt.
	Interval time.Duration `json:"interval"`
	Timeout  time.Duration `json:"timeout"`
	// Threshold is how many attempts in a row must fail for the check to fail.
	Threshold int `json:"threshold"`
	// Grace is how long after a start failed attempts do not count. The first one that passes ends it.
	Grace time.Duration `json:"grace"`
	// GraceSet says that Grace is not just the default.
	GraceSet bool `json:"grace_set"`
	// Liveness says that the type is LivenessCheck.
	Liveness bool `json:"liveness,omitempty"`
	// Peer says that other nodes try the address of the service too.
	Peer bool `json:"peer"`
	// Sockets says that the listening sockets are watched if there is neither a URL nor a command.
	Sockets bool `json:"sockets"`
	// Address is the first address of the service. It is the zero value if the service has none.
	Address netip.Addr `json:"address"`
}

// HealthCheck reads the health check of a node at the top of the tree. A malformed value counts as its default; the
// validator reports it.
func (n *Node) HealthCheck() HealthCheck {
	e := n.Elem.Child(HealthCheckElement) // It may be nil, and then has no attributes.
	seconds := func(attr string) time.Duration { return time.Duration(max(ParseTime(e.Get(attr)), 0)) * time.Second }
	onByDefault := func(attr string) bool { return e.Get(attr) == "" || IsYes(e.Get(attr)) }
	h := HealthCheck{
		URL: e.Get("url"), Command: e.Get("command"),
		Status: e.Get("status"), Text: e.Get("text"), Host: e.Get("host"), CA: e.Get("ca"),
		Interval:  cmp.Or(seconds("interval"), DefaultHealthInterval),
		Timeout:   cmp.Or(seconds("timeout"), DefaultHealthTimeout),
		Threshold: cmp.Or(max(Atoi(e.Get("threshold")), 0), DefaultHealthThreshold),
		Grace:     cmp.Or(seconds("grace"), DefaultHealthGrace), GraceSet: seconds("grace") > 0,
		Peer: onByDefault("peer"), Sockets: onByDefault("sockets"), Liveness: e.Get("type") == LivenessCheck,
	}
	if all := n.Addresses(); len(all) > 0 {
		h.Address = all[0]
	}
	return h
}

// Configured reports whether there is a URL or a command. Only such a check leads to a recovery.
func (h HealthCheck) Configured() bool { return h.URL != "" || h.Command != "" }

// Port returns the TCP port at which the check asks the service's own address, or its node. It is 0 for a command, and
// for a URL that names another host.
func (h HealthCheck) Port() uint16 {
	u, err := url.Parse(h.URL)
	if err != nil {
		return 0
	}
	if u.Hostname() != "" && u.Hostname() != h.Address.String() {
		return 0
	}
	defaultPort := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	port, _ := strconv.ParseUint(cmp.Or(u.Port(), defaultPort), 10, 16) // Without a URL, there is none, which gives 0.
	return uint16(port)
}

// FrontPage returns a check of the page / on the same server. ok is false unless h asks for another page over HTTP.
func (h HealthCheck) FrontPage() (front HealthCheck, ok bool) {
	u, err := ParseHealthURL(h.URL)
	if err != nil || u.RequestURI() == "/" { // That includes every TCP check.
		return HealthCheck{}, false
	}
	h.URL = (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/"}).String()
	h.Status, h.Text = "", ""
	return h, true
}

// String describes the check for status and logs. It leaves out the query of a URL and the words of a command, which
// may hold secrets. It is "" unless the check is configured.
func (h HealthCheck) String() string {
	if h.Command != "" {
		return "command"
	}
	u, err := url.Parse(h.URL)
	if err != nil {
		return "malformed URL"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// ParseHealthURL parses the URL of a health check. The error gives advice, and does not repeat the URL.
func ParseHealthURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	knownScheme := err == nil && slices.Contains([]string{"http", "https", "tcp"}, u.Scheme)
	if !knownScheme || !strings.HasPrefix(text[len(u.Scheme):], "://") {
		return nil, errors.New("the URL must look like http://:8080/ready, https://HOST/PATH or tcp://:5432")
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16) // Any valid number would do for a missing port.
	switch {
	case u.User != nil:
		return nil, errors.New("the URL must not have a user or a password; use a page that needs none, or a command")
	case err != nil || port == 0:
		return nil, errors.New("the port in the URL must be between 1 and 65535")
	case strings.Contains(text, " "):
		return nil, errors.New("the URL must not contain a space; write %20 instead")
	case u.Scheme == "tcp" && u.Port() == "":
		return nil, errors.New("a TCP check needs a port, as in tcp://:5432")
	case u.Scheme == "tcp" && u.RequestURI() != "/":
		return nil, errors.New("a TCP check has no path; use http:// to ask for a page")
	}
	return u, nil
}

// Statuses are ranges of HTTP statuses, each with its first and last one.
type Statuses [][2]int

// ParseStatuses parses HealthCheck.Status.
func ParseStatuses(text string) (all Statuses, err error) {
	for part := range strings.SplitSeq(cmp.Or(text, "200-399"), ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, _ := strconv.Atoi(strings.TrimSpace(from)) // After an error, the number is out of range.
		last, _ := strconv.Atoi(strings.TrimSpace(to))
		valid := 100 <= first && first <= last && last <= 599
		if !valid {
			return nil, errors.New("status must list HTTP statuses between 100 and 599, as in 200-299,401")
		}
		all = append(all, [2]int{first, last})
	}
	return all, nil
}

// Has reports whether a status is in one of the ranges.
func (s Statuses) Has(status int) bool {
	return slices.ContainsFunc(s, func(r [2]int) bool { return r[0] <= status && status <= r[1] })
}
