// This file has what the commands that change a service need to know about its health check.

package resource

import (
	"strings"
	"time"
)

// ObsoleteHealthAttrs returns the attributes of a <healthcheck> that no longer apply once attr is set to value. A
// check has either a command or a url, so each makes the other obsolete. An empty url removes the whole check.
func ObsoleteHealthAttrs(attr, value string) []string {
	ofHTTP := []string{"status", "text", "host", "ca"}
	scheme, _, _ := strings.Cut(strings.ToLower(value), ":")
	switch {
	case attr == "command":
		return append(ofHTTP, "url")
	case attr != "url":
		return nil
	case value == "":
		return append(ofHTTP, "command", "interval", "timeout", "threshold", "grace", "type")
	case scheme == "https":
		return []string{"command"}
	case scheme == "http":
		return []string{"command", "ca"}
	}
	return append(ofHTTP, "command") // The URL has a scheme other than HTTP.
}

// GraceAllowance returns the time that a command adds to its default wait for the services. That is twice the longest
// grace period in cluster.conf: once for a start, and once for going back to the previous node or file if it fails.
func (s *Set) GraceAllowance() (longest time.Duration) {
	for _, top := range s.Tree {
		if h := top.HealthCheck(); h.GraceSet {
			longest = max(longest, 2*h.Grace)
		}
	}
	return longest
}
