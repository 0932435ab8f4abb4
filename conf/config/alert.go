package config

import (
	"errors"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// defaultAlertTimeout is how many seconds one attempt to deliver an alert may take. The value is our choice.
const defaultAlertTimeout = 30

// Alert is an <alert> in <logging>: a program or a webhook that is told of events.
type Alert struct {
	Elem *xmldoc.Element
	Name string
	// A valid alert has either Program, an absolute path, or URL, which is a secret.
	Program, URL string
	// Key signs what a webhook gets, and Headers are sent with it. Like URL, their values
	// are secrets, or name one.
	Key     string
	Headers []Arg
	// CA is a file of certificates to trust for URL; "" means those of the system.
	CA string
	// Proxy is the URL of the proxy for URL, and a secret too. Direct says that there is none. If neither is set, the
	// environment of the sender decides.
	Proxy  string
	Direct bool
	// Events are patterns (path.Match) for the kinds of events; none means all.
	Events  []string
	Timeout time.Duration
}

// EventKind is a kind of event that alerts report. docs/guides/monitoring.md explains each.
type EventKind string

// The kinds of events.
const (
	NodeJoined            EventKind = "node-joined"
	NodeLeft              EventKind = "node-left"
	NodeLost              EventKind = "node-lost"
	FenceSucceeded        EventKind = "fence-succeeded"
	FenceFailed           EventKind = "fence-failed"
	QuorumLost            EventKind = "quorum-lost"
	QuorumRegained        EventKind = "quorum-regained"
	ServiceStarted        EventKind = "service-started"
	ServiceStopped        EventKind = "service-stopped"
	ServiceRecovering     EventKind = "service-recovering"
	ServiceFailed         EventKind = "service-failed"
	ServiceOutput         EventKind = "service-output"
	PromotionForced       EventKind = "promotion-forced"
	ClusterMaintenanceOn  EventKind = "cluster-disarmed"
	ClusterMaintenanceOff EventKind = "cluster-armed"
	ProblemBegan          EventKind = "problem-began"
	ProblemEnded          EventKind = "problem-ended"
)

var eventKinds = []EventKind{NodeJoined, NodeLeft, NodeLost, FenceSucceeded, FenceFailed, QuorumLost, QuorumRegained,
	ServiceStarted, ServiceStopped, ServiceRecovering, ServiceFailed, ClusterMaintenanceOn, ClusterMaintenanceOff,
	ProblemBegan, ProblemEnded, PromotionForced, ServiceOutput}

// Alerts returns the alerts in the order of the file.
func (c *Config) Alerts() (all []Alert) {
	for _, e := range c.Doc.Root.Child("logging").ChildrenNamed("alert") {
		all = append(all, AlertOf(e))
	}
	return all
}

// AlertOf decodes an <alert>.
func AlertOf(e *xmldoc.Element) Alert {
	var headers []Arg
	for _, h := range e.ChildrenNamed("header") {
		headers = append(headers, Arg{h.Get("name"), h.Get("value")})
	}
	return Alert{Elem: e, Name: e.Get("name"), Program: e.Get("program"), URL: e.Get("url"), CA: e.Get("ssl_ca"),
		Key: e.Get("secret"), Headers: headers, Proxy: e.Get("proxy"), Direct: reader{e}.flag("direct", false),
		Events:  strings.Fields(strings.ReplaceAll(e.Get("events"), ",", " ")),
		Timeout: time.Duration(max(reader{e}.num("timeout", defaultAlertTimeout), 1)) * time.Second}
}

// Faults says what is wrong with an alert that is not in a file yet.
func (a Alert) Faults() (texts []string) {
	var v validator
	v.alert(a)
	for _, i := range v.issues {
		texts = append(texts, i.Text)
	}
	return texts
}

// Wants reports whether the alert is for events of this kind. What an application has written may be confidential, so
// only an alert that names ServiceOutput in full gets it.
func (a Alert) Wants(kind EventKind) bool {
	if kind == ServiceOutput {
		return slices.Contains(a.Events, string(kind))
	}
	return len(a.Events) == 0 || slices.ContainsFunc(a.Events, func(pattern string) bool {
		is, _ := path.Match(pattern, string(kind)) // a bad pattern matches nothing
		return is
	})
}

// Webhook returns the parsed URL, or nil if it is not an HTTP or HTTPS address.
func (a Alert) Webhook() *url.URL {
	u, err := url.Parse(a.URL)
	if err != nil || u.Hostname() == "" {
		return nil
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	return u
}

// ParseProxy reads the URL of a proxy. Its error does not quote the text, which may have a password.
func ParseProxy(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errProxy
	}
	knownScheme := slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme)
	// After an unescaped / ? or # in a password, a part of it would count as the host.
	endsAtHost := strings.Trim(u.Path, "/") == "" && !strings.ContainsAny(text, "?#")
	wellFormed := knownScheme && endsAtHost && u.Hostname() != ""
	if !wellFormed {
		return nil, errProxy
	}
	return u, nil
}

var errProxy = errors.New("a proxy must look like http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, " +
	"with %XX for special characters")

func (v *validator) alerts(c *Config) {
	all := c.Alerts()
	forDuplicates(all, func(a Alert) string { return a.Name }, func(a, first Alert) {
		v.err(a.Elem, "name", "there is already an alert %s, in line %d", a.Name, lineOf(first.Elem))
	})
	for _, a := range all {
		v.alert(a)
	}
}

func (v *validator) alert(a Alert) {
	authenticates := a.Key != "" || a.Headers != nil
	choosesProxy := a.Proxy != "" || a.Direct
	switch {
	case (a.Program == "") == (a.URL == ""):
		v.err(a.Elem, "", "an alert needs either program or url")
	case a.Program != "" && !path.IsAbs(a.Program):
		v.err(a.Elem, "program", "the program of an alert must be an absolute path")
	case a.Program != "" && authenticates:
		v.err(a.Elem, "", "only an alert with a url can have a secret and headers")
	case a.Program != "" && choosesProxy:
		v.err(a.Elem, "", "only an alert with a url can choose a proxy")
	case a.Proxy != "" && a.Direct:
		v.err(a.Elem, "", "an alert cannot both have a proxy and be direct")
	case isLiteral(a.URL) && a.Webhook() == nil:
		v.err(a.Elem, "url", "the url of an alert must begin with http://HOST or https://HOST")
	}
	if _, err := ParseProxy(a.Proxy); err != nil && isLiteral(a.Proxy) {
		v.err(a.Elem, "proxy", "%v", err)
	}
	for _, h := range a.Elem.ChildrenNamed("header") {
		v.header(h)
	}
	for _, pattern := range a.Events {
		onlyThis := Alert{Events: []string{pattern}}
		if !slices.ContainsFunc(eventKinds, onlyThis.Wants) {
			v.err(a.Elem, "events", "no event matches %q; the events are %v", clip(pattern), eventKinds)
		}
	}
}

// isLiteral reports whether a value is given in place: it is neither empty nor the name of a secret.
func isLiteral(value string) bool { return value != "" && !isReference(value) }

func (v *validator) header(h *xmldoc.Element) {
	setBySender := []string{"host", "content-length", "transfer-encoding", "connection", "webhook-id",
		"webhook-timestamp", "webhook-signature"}
	switch name := strings.ToLower(h.Get("name")); {
	case strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "":
		v.err(h, "name", "a header name may contain only letters, digits and hyphens")
	case slices.Contains(setBySender, name):
		v.err(h, "name", "the header %s is set by the sender", name)
	case h.Get("value") == "" || strings.ContainsFunc(h.Get("value"), unicode.IsControl):
		v.err(h, "", "a header value must be a single line")
	}
}
