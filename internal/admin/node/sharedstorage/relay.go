//go:build linux

package sharedstorage

import (
	"bytes"
	"fmt"
	"os"
	"path"
)

// DLMRelay stands in front of Pacemaker's dlm_stonith in the PATH of a dlm_controld that was adopted.
const DLMRelay = "/usr/local/sbin/dlm_stonith"

const relayHead = "#!/bin/sh\n# Written by \"haobox import --adopt\", for a dlm_controld that Pacemaker has started.\n"

// DLMRelayScript returns the content of DLMRelay. agent is the path of fence_domain.
func DLMRelayScript(agent string) []byte {
	return fmt.Appendf(nil, `%s# You can remove it after the next boot.
if systemctl --quiet is-active pacemaker.service; then exec /usr/sbin/dlm_stonith "$@"; fi
exec '%s'
`, relayHead, agent)
}

// IsDLMRelay reports whether a text is from DLMRelayScript.
func IsDLMRelay(text []byte) bool { return bytes.HasPrefix(text, []byte(relayHead)) }

// FenceDomain returns the path of fence_domain.
func FenceDomain() string {
	if self, err := os.Executable(); err == nil && path.Base(path.Dir(self)) == "sbin" { // below any prefix
		return path.Join(path.Dir(self), "fence_domain")
	}
	return "/usr/sbin/fence_domain"
}
