package ksys

import (
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/haobox/haobox/platform"
)

// ErrNoNode means that this machine has no trace of AIX, RSCT or KSYS.
var ErrNoNode = errors.New("this command needs AIX with PowerHA, or RSCT on Linux, and this machine has no lssrc")

// CheckNode returns ErrNoNode if this machine is certainly not a KSYS node. It changes nothing.
//
// A machine with a configuration of KSYS or of these scripts is a node even without lssrc. An update of RSCT may have
// removed that for a moment, and the monitor must tolerate it.
func CheckNode(files platform.FS) error {
	signs := []string{ConfigFile, ConfigXML}
	for dir := range strings.SplitSeq(defaultPath, ":") {
		signs = append(signs, path.Join(dir, "lssrc"))
	}
	for _, name := range signs {
		if _, err := files.Stat(name); !errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return ErrNoNode
}

// SimulatorHint says how to try a command on a machine that is not a KSYS node.
func SimulatorHint(command string) string {
	setUp := "phasim init --defined sim"
	switch command {
	case "phaksyssetup":
		setUp = "phasim init sim"
	case "ksysstatus": // The resource group has to come online first.
		setUp += " && haobox phasim --dir sim run --until 200"
	}
	return "try it in the simulator: haobox " + setUp + " && haobox phasim --dir sim exec ksys7001 " + command
}
