// This file has what the commands that change a service need to know about its health check.

package resource

import (
	"strings"
	"time"
)

// ObsoleteHealthAttrs returns the attributes of a <healthcheck> that no longer apply once attr has a value. An empty
// URL stands for the removal of the check.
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
	return append(ofHTTP, "command")
}

// GraceAllowance returns how much longer than by default a command has to wait for the services: twice the longest
// grace period that is configured, for a start and for the way back.
func (s *Set) GraceAllowance() (longest time.Duration) {
	for _, top := range s.Tree {
		if h := top.HealthCheck(); h.GraceSet {
			longest = max(longest, 2*h.Grace)
		}
	}
	return longest
}
