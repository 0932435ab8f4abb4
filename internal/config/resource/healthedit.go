package resource

import "strings"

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
		return append(ofHTTP, "command", "interval", "timeout", "threshold", "grace")
	case scheme == "https":
		return []string{"command"}
	case scheme == "http":
		return []string{"command", "ca"}
	}
	return append(ofHTTP, "command")
}
