package config

import (
	"net/url"
	"path"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const healthCheckPlace = "a health check belongs directly below a <service> or <vm> that is a child of <rm>"

func (v *validator) healthChecks(set *resource.Set) {
	for _, top := range set.Tree {
		for _, e := range top.Elem.ChildrenNamed(resource.HealthCheckElement) {
			v.healthCheckKind(e)
			v.healthCheckValues(e)
		}
		// The grammar allows a health check in every <vm>, because it cannot tell one in a service from one at the
		// top.
		top.All(func(n *resource.Node) {
			nestedVM := n != top && n.Elem.Name == "vm"
			if e := n.Elem.Child(resource.HealthCheckElement); e != nil && nestedVM {
				v.err(e, "", healthCheckPlace)
			}
		})
	}
}

// healthCheckKind checks the URL or the command, and that the other attributes apply to it.
func (v *validator) healthCheckKind(e *xmldoc.Element) {
	if e.Has("url") && e.Has("command") {
		v.err(e, "command", "a health check has either a url or a command; remove one of them")
	}
	if e.Has("command") && strings.TrimSpace(e.Get("command")) == "" {
		v.err(e, "command", "the command of the health check is empty; enter one, or remove the attribute")
	}
	if len(e.Attrs) == 0 {
		v.warn(e, "", "the health check has no effect; give it a url or a command")
	}
	scheme := ""
	if e.Has("url") {
		u, err := resource.ParseHealthURL(e.Get("url"))
		if err != nil {
			v.add(finding.Bad, e, "url", err.Error(), "", e.Get("url"))
			return
		}
		scheme = u.Scheme
	}
	isHTTP := scheme == "http" || scheme == "https"
	for _, attr := range []string{"status", "text", "host"} {
		if e.Get(attr) != "" && !isHTTP {
			v.err(e, attr, "%s applies only to a health check with an http or https URL; remove it", attr)
		}
	}
	if e.Get("ca") != "" && scheme != "https" {
		v.err(e, "ca", "ca applies only to a health check with an https URL; remove it")
	}
}

// healthCheckValues checks the form of each remaining attribute that is set.
func (v *validator) healthCheckValues(e *xmldoc.Element) {
	check := func(allowed string, valid func(string) bool, attrs ...string) {
		for _, attr := range attrs {
			if value := e.Get(attr); value != "" && !valid(value) {
				v.add(finding.Bad, e, attr, "invalid "+attr+" in the health check", allowed, value)
			}
		}
	}
	check("HTTP statuses between 100 and 599, as in 200-299,401", func(s string) bool {
		_, err := resource.ParseStatuses(s)
		return err == nil
	}, "status")
	check("a host name with an optional port, as in shop.example.org", func(s string) bool {
		u, err := url.Parse("//" + s)
		if err != nil {
			return false
		}
		return u.Host == s && u.Hostname() != ""
	}, "host")
	check("the absolute path of a PEM file, or none", func(s string) bool {
		return s == resource.NoCA || path.IsAbs(s)
	}, "ca")
	check("a duration of at least 1 s, such as 5, 90s or 2m", isPositiveTime, "interval", "timeout", "grace")
	check("0, 1", func(s string) bool { return resource.IsYes(s) || resource.IsNo(s) }, "peer", "sockets")
}

// isPositiveTime is stricter than resource.ParseTime, which takes "500ms" for 500 minutes and "0.5" for 5 seconds.
func isPositiveTime(text string) bool {
	afterDigit := false
	for _, c := range strings.ToLower(text) {
		digit := '0' <= c && c <= '9'
		unit := afterDigit && strings.ContainsRune("smhdwy", c)
		if !digit && !unit {
			return false
		}
		afterDigit = digit
	}
	return resource.ParseTime(text) > 0
}

// redactHealthCheck hides the query of a health check's URL, and the arguments of its command.
func redactHealthCheck(attr, value string) string {
	switch attr {
	case "url":
		if page, query, _ := strings.Cut(value, "?"); query != "" {
			return page + "?" + hidden
		}
	case "command":
		program, arguments, _ := strings.Cut(value, " ")
		if strings.Contains(program, "=") { // The command begins by setting a variable, perhaps to a password.
			return hidden
		}
		if arguments != "" {
			return program + " " + hidden
		}
	}
	return value
}
