//go:build linux

// dlm_controld, the daemon of the distributed lock manager, runs a fence agent when a node fails. Under Pacemaker that
// is dlm_stonith, which asks Pacemaker. Under haobox it is fence_domain, which waits for fenced. When haobox adopts a
// running Pacemaker cluster, dlm_controld keeps running and keeps calling dlm_stonith. This file has the script that
// relays those calls to the right agent.

package sharedstorage

import (
	"bytes"
	"fmt"
	"os"
	"path"
)

// DLMRelay is the path of the script. It comes before Pacemaker's dlm_stonith in the PATH of dlm_controld.
const DLMRelay = "/usr/local/sbin/dlm_stonith"

const relayHead = "#!/bin/sh\n# Written by \"haobox import --adopt\", for a dlm_controld that Pacemaker has started.\n"

// DLMRelayScript returns the content of DLMRelay. agent is the path of fence_domain. That gets no arguments, because
// it reads the request from standard input only if it has none.
func DLMRelayScript(agent string) []byte {
	return fmt.Appendf(nil, `%s# You can remove it after the next boot.
if systemctl --quiet is-active pacemaker.service; then exec /usr/sbin/dlm_stonith "$@"; fi
exec '%s'
`, relayHead, agent)
}

// IsDLMRelay reports whether a text is from DLMRelayScript.
func IsDLMRelay(text []byte) bool { return bytes.HasPrefix(text, []byte(relayHead)) }

// FenceDomain returns the path of fence_domain. If this program is installed in an sbin directory, such as
// /usr/local/sbin, the agent is next to it.
func FenceDomain() string {
	if self, err := os.Executable(); err == nil && path.Base(path.Dir(self)) == "sbin" {
		return path.Join(path.Dir(self), "fence_domain")
	}
	return "/usr/sbin/fence_domain"
}
