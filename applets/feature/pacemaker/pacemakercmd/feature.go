// Package pacemakercmd is the feature "pacemaker": "haobox config import" and "haobox config export".
package pacemakercmd

import (
	"github.com/haobox/haobox/applets/feature"
	"github.com/haobox/haobox/applets/haobox"
)

// Feature converts between Pacemaker's configuration and ours, and takes over a running Pacemaker cluster.
var Feature = feature.Feature{Commands: []haobox.Command{
	{After: "config migrate", Needs: haobox.NeedsFiles, New: importCIB},
	{After: "config migrate", Needs: haobox.NeedsFiles, New: export},
}}
