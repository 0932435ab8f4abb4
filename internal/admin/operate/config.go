// This file has the work of "haobox apply" and "haobox config".

package operate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// ApplyFile makes a whole file the configuration. The config_version of the file says from which version it was
// made. If somebody else has changed the configuration since, the error wraps ErrOutdated, and the Change has what
// the file would do. A file without a version replaces whatever is in force, and so does any file with force.
// o.Reason names the file as HOST:PATH, if it has a name.
func ApplyFile(
	ctx context.Context, c Cluster, file *xmldoc.Document, o api.ApplyOptions, force bool,
) (api.Change, error) {
	from := config.VersionOf(file)
	for attempt := 1; ; attempt++ {
		now, err := c.Config(ctx)
		if err != nil {
			return api.Change{}, err
		}
		o.Base = config.VersionOf(now)
		if !force && from > 0 && from < o.Base && confchange.Differs(now, file) {
			last, err := lastChange(ctx, c, o.Base)
			if err != nil {
				return api.Change{}, err
			}
			// Who applies the same file again and again loses nothing, and need not follow the version.
			sameFile := last.From == from && last.By == o.By && last.Command == o.Reason &&
				strings.Contains(o.Reason, ":/")
			if !sameFile && last.Version != from {
				return api.Change{Version: o.Base, Diff: Diff(now, file)}, fmt.Errorf(
					"%w: the file was made from version %d, and version %d%s is active", ErrOutdated, from, o.Base,
					madeBy(last))
			}
		}
		change, err := c.Apply(ctx, file, o)
		if !errors.Is(err, ErrOutdated) || attempt == changeAttempts {
			return change, err
		}
	}
}

// lastChange returns the revision of the last change that was not rolled back. It has only a version if the history
// lacks it.
func lastChange(ctx context.Context, c Cluster, inForce int) (api.Revision, error) {
	all, err := c.History(ctx)
	all, inForce = withoutRollbacks(all, inForce)
	for _, r := range all {
		if r.Version == inForce {
			return r, err
		}
	}
	return api.Revision{Version: inForce}, err
}

// madeBy returns words such as " (fred on n1, haobox config edit)", or "" if nothing is known.
func madeBy(r api.Revision) string {
	who := r.By
	if who != "" && r.Node != "" {
		who += " on " + r.Node
	}
	words := strings.Trim(who+", "+r.Command, ", ")
	if words == "" {
		return ""
	}
	return " (" + words + ")"
}

// Previous returns the version that was in force before the last change.
func Previous(ctx context.Context, c Cluster, inForce int) (int, error) {
	all, err := c.History(ctx)
	if err != nil {
		return 0, err
	}
	all, inForce = withoutRollbacks(all, inForce)
	if len(all) < 2 || all[0].Version != inForce {
		return 0, fmt.Errorf("this node has no configuration from before version %d", inForce)
	}
	if all[0].Replaces != all[1].Version && all[1].Version != inForce-1 {
		return 0, fmt.Errorf("this node may have missed changes between versions %d and %d: "+
			"use another node, or name the version", all[1].Version, inForce)
	}
	return all[1].Version, nil
}

// withoutRollbacks drops the newest changes that were rolled back from a history, with their rollbacks. It also
// returns the version that then stands for the one in force.
func withoutRollbacks(all []api.Revision, inForce int) ([]api.Revision, int) {
	for len(all) > 2 && all[0].Version == inForce && all[1].Version == inForce-1 && all[1].RolledBack &&
		all[1].Replaces == all[2].Version {
		all, inForce = all[2:], all[2].Version
	}
	return all, inForce
}
