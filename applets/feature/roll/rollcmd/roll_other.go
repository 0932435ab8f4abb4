//go:build !linux

package rollcmd

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature"
	"github.com/haobox/haobox/applets/haobox"
)

// Feature only says that the command needs Linux.
var Feature = feature.Feature{Commands: []haobox.Command{{After: "security", New: command}}}

func command(haobox.Session) *cli.Command { return haobox.LinuxOnly("roll") }
