// This file has the worker's functions for the machine itself: the password of the user ricci, systemd's units, and
// lvmlockd.

package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/util/shadow"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/systemd"
)

// User is the account with whose password clients log in.
const User = "ricci"

// checkPassword reports whether the password of User is right, and that account has not expired.
func (w *Worker) checkPassword(ctx context.Context, password string) (right bool, err error) {
	// A password hash is slow on purpose, so only a few checks may run at a time.
	select {
	case w.passwords <- struct{}{}:
		defer func() { <-w.passwords }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	right, err = shadow.Password(ctx, w.Env.Runner, User, password)
	if !right {
		return false, err
	}
	unexpired, err := shadow.Open(ctx, w.Env.Runner, User)
	if !unexpired && err == nil { // The client only hears that the password is wrong.
		w.Log.Warnf(`refusing the right password: it or the account has expired; see "chage -l %s"`, User)
	}
	return unexpired, err
}

// suiteService maps a service of RHEL 6's cluster suite, by which clients know it, to its systemd unit. Clients can
// start, stop and query only these.
type suiteService struct {
	// name is that of the old init script. set is the group that it belongs to, or "".
	name, set string
	// unit is "" for a service that no longer needs one. It counts as always running.
	unit string
}

func suiteServices() []suiteService {
	const base, manager, storage = "Cluster Base", "Cluster Service Manager", "Clustered Storage"
	return []suiteService{
		{"cman", base, target}, // This is the systemd target of the whole cluster.
		{"rgmanager", manager, "haobox-rgmanager.service"},
		{"clvmd", storage, lockd},
		{"gfs2", storage, "haobox-gfs2.service"},
		{"scsi_reserve", storage, ""},
		{"corosync", "", corosync},
		{"fenced", "", "haobox-fenced.service"},
		{"qdiskd", "", "haobox-qdiskd.service"},
		{"ricci", "", "haobox-ricci.service"},
		{"modclusterd", "", "haobox-modclusterd.service"},
	}
}

// lockd makes LVM safe on storage that nodes share, in the place of clvmd.
const lockd = "lvmlockd.service"

// unitState is what "systemctl show" says of a unit.
type unitState struct{ installed, enabled, running bool }

func (w *Worker) unitState(ctx context.Context, u string) (s unitState, err error) {
	if u == "" {
		return unitState{installed: true, enabled: true, running: true}, nil
	}
	unit, err := systemd.Ctl{Runner: w.Env.Runner}.Show(ctx, u, "LoadState", "UnitFileState", "ActiveState")
	return unitState{
		installed: slices.Contains([]string{"loaded", "masked"}, unit["LoadState"]),
		enabled:   unit["UnitFileState"] == "enabled",
		running:   slices.Contains([]string{"active", "activating", "reloading"}, unit["ActiveState"]),
	}, err
}

// installedUnits returns the units of the services and sets that a request names, each once. A set is a group of
// services, such as "Cluster Base". A service that is named by itself must be installed; the members of a set that
// are not installed are skipped.
func (w *Worker) installedUnits(ctx context.Context, requested []*xmldoc.Element) ([]string, error) {
	var names []string
	for _, e := range requested {
		known := false
		for _, u := range suiteServices() {
			if !selects(e, "service", u.name, u.set) {
				continue
			}
			s, err := w.unitState(ctx, u.unit)
			if err != nil {
				return nil, err
			}
			known = s.installed || e.Name == "set"
			hasUnit := s.installed && u.unit != ""
			if hasUnit && !slices.Contains(names, u.unit) {
				names = append(names, u.unit)
			}
		}
		if !known {
			return nil, fmt.Errorf("no such service: %.80q", e.Get("name"))
		}
	}
	return names, nil
}

// units returns the handler that runs "systemctl VERB" on the services and sets that a request names.
func units(verb string) handler {
	return func(w *Worker, ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
		todo, err := w.installedUnits(ctx, in.Elements("services"))
		if err != nil {
			return nil, err
		}
		if len(todo) == 0 {
			return nil, nil
		}
		// checkStop refuses if services would keep running on this node without the cluster.
		affectsCluster := slices.Contains(todo, target) || slices.Contains(todo, corosync)
		stops := verb == "stop" || verb == "restart"
		if stops && affectsCluster {
			if err := w.checkStop(ctx); err != nil {
				return nil, err
			}
		}
		return nil, w.systemctl(ctx, append([]string{verb}, todo...)...)
	}
}

// listUnits serves two functions: service/list returns all units, and service/query only those in its argument
// "search". The two name their result differently.
func (w *Worker) listUnits(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	search := in.Elements("search")
	listsAll, result := search == nil, "result"
	if listsAll {
		result = "services"
	}
	wanted := func(kind, name string) bool {
		return listsAll ||
			slices.ContainsFunc(search, func(e *xmldoc.Element) bool {
				return e.Name == kind && e.Get("name") == name
			})
	}
	var out []*xmldoc.Element
	sets := map[string]*xmldoc.Element{}
	for _, u := range suiteServices() {
		s, err := w.unitState(ctx, u.unit)
		if err != nil {
			return nil, err
		}
		if !s.installed {
			continue
		}
		enabled, running := strconv.FormatBool(s.enabled), strconv.FormatBool(s.running)
		if wanted("service", u.name) {
			out = append(out,
				xmldoc.NewElement("service", "name", u.name, "enabled", enabled, "running", running,
					"description", u.unit))
		}
		if u.set == "" || !wanted("set", u.set) {
			continue
		}
		set := sets[u.set]
		if set == nil { // A set is enabled or running only if all of its units are.
			set = xmldoc.NewElement("set", "name", u.set, "enabled", "true", "running", "true", "description", u.set)
			sets[u.set] = set
			out = append(out, set)
		}
		if !s.enabled {
			set.SetAttr("enabled", "false")
		}
		if !s.running {
			set.SetAttr("running", "false")
		}
	}
	return ricci.Vars{ricci.Elements(result, out...)}, nil
}

// lvmConf overrides lvm.conf, see lvm.conf(5).
const lvmConf = "/etc/lvm/lvmlocal.conf"

// These are the values for the argument of lvmlockd.
const switchOn, switchOff = true, false

// lvmlockd returns the handler that switches the locks for shared volume groups on or off.
func lvmlockd(on bool) handler {
	return func(w *Worker, ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
		s, err := w.unitState(ctx, lockd)
		switch {
		case err != nil:
			return nil, err
		case !s.installed && on:
			return nil, errors.New("lvmlockd is not installed: install the package lvm2-lockd")
		}
		old, err := w.Env.FS.ReadFile(lvmConf)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		const setting = "global/use_lvmlockd"
		var text bytes.Buffer
		for line := range strings.Lines(string(old)) {
			if !strings.HasPrefix(line, setting) {
				text.WriteString(strings.TrimSuffix(line, "\n") + "\n")
			}
		}
		if on {
			text.WriteString(setting + "=1\n")
		}
		if !bytes.Equal(old, text.Bytes()) {
			if err := w.Env.FS.MkdirAll("/etc/lvm", 0o755); err != nil {
				return nil, err
			}
			if err := w.Env.FS.WriteFile(lvmConf, text.Bytes(), 0o644); err != nil {
				return nil, err
			}
		}
		switch {
		case on:
			// These need the cluster, so they start with it.
			if err := w.systemctl(ctx, "enable", "haobox-clvmd.service", "haobox-gfs2.service"); err != nil {
				return nil, err
			}
			return nil, w.systemctl(ctx, "enable", "--now", lockd)
		case s.installed:
			return nil, w.systemctl(ctx, "disable", "--now", "haobox-gfs2.service", "haobox-clvmd.service", lockd)
		}
		return nil, nil
	}
}
