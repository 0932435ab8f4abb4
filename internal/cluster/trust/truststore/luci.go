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

	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/platform"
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
	text, _ := files.ReadFile(luciOptions) // Most machines have none.
	m := regexp.MustCompile(`(?m)^\s*LUCIOPTS=.*--` + name + `[= ]+([^\s"']+)`).FindSubmatch(text)
	if m == nil {
		return otherwise
	}
	return string(m[1])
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
		err = ctl.Run(ctx, "stop", LuciUnit)
	}
	for _, part := range parts {
		err = errors.Join(err, root.RemoveAll(part))
	}
	if others, _ := fs.Glob(root.FS(), "clusters/*.json"); len(others) == 0 {
		_ = ctl.Run(ctx, "disable", LuciUnit) // If this fails, a luci without clusters does no harm.
		err = errors.Join(err, identity.Remove(env.FS, dir, "certs"))
	} else if active {
		err = errors.Join(err, ctl.Run(ctx, "start", LuciUnit))
	}
	if err != nil {
		return nil, fmt.Errorf("remove cluster %s from luci's directory %s: %w", cluster, dir, err)
	}
	return []string{fmt.Sprintf("luci no longer serves %s; its users and its audit log stay in %s", cluster, dir)}, nil
}
