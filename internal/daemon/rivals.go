//go:build linux

// This file passes on what rgmanager has found out about "rivals". A rival is anything that would start a resource
// without the cluster, such as an enabled systemd unit. rgmanager writes them into a file, from which fenced takes
// them into the node's report.

package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

// rivalsFile has the rivals that rgmanager last found on this node, as JSON. It is missing if there were none.
var rivalsFile = statefile.JSON[[]api.AnswerItem]{Path: RunDir + "/rgmanager.rivals", Mode: statefile.Private}

// NoteRivals records the rivals of this node for its report, unless they are unchanged. It leaves out the findings
// that only say that something could not be checked.
func NoteRivals(files platform.FS, found []finding.Finding) error {
	found = slices.DeleteFunc(slices.Clone(found), func(x finding.Finding) bool {
		return x.Level == finding.Unknown
	})
	switch {
	case slices.Equal(found, notedRivals(files)):
		return nil
	case len(found) == 0:
		return files.Remove(rivalsFile.Path)
	}
	return rivalsFile.Write(files, api.NodeAnswer{Findings: found}.Items())
}

// notedRivals returns what NoteRivals has recorded. A file that is missing or damaged counts as empty.
func notedRivals(files platform.FS) []finding.Finding {
	items, _ := rivalsFile.Read(files)
	return api.AnswerOf(items).Findings
}

// rivalsLimit bounds the question to rgmanager, which waits 4 s for the other nodes. Our choice.
const rivalsLimit = 6 * time.Second

// AskRivals returns what the rgmanagers of the other nodes find, and with local also that of
// this node. It returns nothing if rgmanager is not running.
func AskRivals(ctx context.Context, env platform.Env, local bool) (out []finding.Finding) {
	all, err := api.GetRivals.Call(ctx, api.NewClient(env.FS).WithLimit(rivalsLimit))
	if api.IsNotRunning(err) {
		return nil
	}
	if err != nil {
		text := "cannot ask the nodes what starts resources outside the cluster: " + err.Error()
		return []finding.Finding{{Level: finding.Unknown, Text: text}}
	}
	for _, node := range all {
		if local || !node.Local {
			out = append(out, api.AnswerOf(node.Findings).Findings...)
		}
	}
	return out
}
