// This file keeps two command lines working that parts of release 0.3.0 send to this binary during an update.

package haobox

import "slices"

// respell returns the words after "haobox" in the present spelling, so that no other code sees the old one.
func respell(words []string) []string {
	switch {
	case isCalledAs(words, "apply", "--json", "-"): // The Ansible role calls this, and its controller is updated last.
		words = slices.Concat([]string{"config"}, words)
		if i := slices.Index(words, "--check"); i >= 0 {
			words[i] = "--dry-run"
		}
	case isCalledAs(words, "operation", "list", "--json"): // A ricci that has not restarted yet calls it for a report.
		words = slices.Concat([]string{"cluster"}, words)
	}
	return words
}

func isCalledAs(words []string, first ...string) bool {
	return len(words) >= len(first) && slices.Equal(words[:len(first)], first)
}
