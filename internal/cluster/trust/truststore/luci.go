// This file finds the state of luci, the web console, on this machine, and removes a cluster from it.

package truststore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/shellvars"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// LuciUnit runs luci.
	LuciUnit = "haobox-luci.service"
	// LuciDefaultDir is its state folder without --state.
	LuciDefaultDir = "/var/lib/luci"
	// luciOptions has the options of the unit.
	luciOptions = "/etc/sysconfig/luci"
)

// LuciOption returns the value that luci's unit gives to the option --name, or otherwise if it gives none.
func LuciOption(files platform.FS, name, otherwise string) string {
	settings, _ := shellvars.Read(files, luciOptions) // luci does not start if this fails.
	all := regexp.MustCompile(`--`+name+`[=\s]+["']?([^\s"']+)`).FindAllStringSubmatch(settings.Values["LUCIOPTS"], -1)
	if all == nil {
		return otherwise
	}
	return all[len(all)-1][1]
}

// LuciDir returns the state folder of luci's unit.
func LuciDir(files platform.FS) string { return LuciOption(files, "state", LuciDefaultDir) }

// WipeLuci removes a cluster from this machine's luci, with its copy of cluster.conf and its pending changes. keep is
// the certificate ID of a client that stays trusted, or "". If this luci is that client, nothing is removed. luci
// keeps running, and keeps its key, only if it has other clusters. done says in sentences what was done.
func WipeLuci(ctx context.Context, env platform.Env, cluster, keep string) (done []string, err error) {
	dir, name := LuciDir(env.FS), url.PathEscape(cluster)
	if keep != "" && keep == certificateID(env.FS, dir+"/certs") {
		return nil, nil
	}
	root, err := env.FS.OpenRoot(dir) // The user luci owns the folder, so no link may lead out of it.
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("open luci's directory: %w", err)
	}
	defer root.Close()
	parts := []string{"versions/" + name + ".d", "handover/" + name + ".json", "clusters/" + name + ".json"}
	exists := func(part string) bool {
		_, err := root.Lstat(part)
		return err == nil
	}
	if !slices.ContainsFunc(parts, exists) {
		return nil, nil
	}
	// The request may come from this luci, so stopping luci must not cancel the rest.
	ctx = context.WithoutCancel(ctx)
	ctl := systemd.Ctl{Runner: env.Runner}
	active := ctl.Run(ctx, "--quiet", "is-active", LuciUnit) == nil
	if active {
		if err := ctl.Run(ctx, "stop", LuciUnit); err != nil { // A running luci would go on serving the cluster.
			return nil, fmt.Errorf("stop luci to remove cluster %s from it: %w", cluster, err)
		}
	}
	hasOthers, err := hasOtherClusters(root.FS(), name+".json")
	if err == nil && !hasOthers {
		_ = ctl.Run(ctx, "disable", LuciUnit) // If this fails, a luci without clusters does no harm.
		err = identity.Remove(env.FS, dir, "certs")
	}
	// The parts go last, and only if all is well, because they tell the next attempt that there is work left.
	for _, part := range parts {
		if err == nil {
			err = root.RemoveAll(part)
		}
	}
	if active && hasOthers {
		err = errors.Join(err, ctl.Run(ctx, "start", LuciUnit))
	}
	if err != nil {
		return nil, fmt.Errorf("remove cluster %s from luci's directory %s: %w", cluster, dir, err)
	}
	return []string{fmt.Sprintf("luci no longer serves %s; its users and its audit log stay in %s", cluster, dir)}, nil
}

// hasOtherClusters reports whether luci's state folder has the file of a cluster besides the file named own.
func hasOtherClusters(state fs.FS, own string) (bool, error) {
	entries, err := fs.ReadDir(state, "clusters")
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	isOther := func(e fs.DirEntry) bool { return e.Name() != own && strings.HasSuffix(e.Name(), ".json") }
	return slices.ContainsFunc(entries, isOther), err
}
