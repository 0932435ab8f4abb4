package ricci

import "strings"

// codeOfRelease010 returns the code for a failure of a node that runs release 0.1.0, which sends only a text. The
// texts are written out here because they are those of that release, whatever this one says.
func codeOfRelease010(text string) ErrorCode {
	switch {
	case text == "this node has no cluster.conf":
		return CodeNoConfig
	case strings.Contains(text, "is not running on this node"):
		return CodeNotRunning
	}
	return ""
}
