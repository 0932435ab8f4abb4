// This file has the functions of ricci's module rpm, which list and install the cluster's packages. Clients use the
// names of RHEL 6 ("the original") for packages and for sets of packages, and products maps these to today's packages.

package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// installLimit bounds the wait for an installation. luci waits as long.
const installLimit = time.Hour

// product is a package of RHEL 6's cluster suite, with the package that replaces it today. A client can install only
// products.
type product struct {
	// name is that of the original package, and set that of the group of packages to which it belongs, or "".
	name, set string
	// rpm and deb are today's packages. They are "" if haobox itself replaces the product.
	rpm, deb string
}

func products() []product {
	const base, manager, storage, virtual = "Cluster Base", "Cluster Service Manager", "Clustered Storage",
		"Linux Virtual Server"
	return []product{
		{"cman", base, "corosync", "corosync"}, {"modcluster", base, "", ""}, {"rgmanager", manager, "", ""},
		{"ricci", "", "", ""},
		{"lvm2-cluster", storage, "lvm2-lockd", "lvm2-lockd"}, {"gfs2-utils", storage, "gfs2-utils", "gfs2-utils"},
		{"dlm", storage, "dlm", "dlm-controld"},
		{"sg3_utils", storage, "sg3_utils", "sg3-utils"}, {"ipvsadm", virtual, "ipvsadm", "ipvsadm"},
	}
}

// manager is a package manager, as command lines without the packages.
type manager struct {
	// install installs what is missing, upgrade brings what is there up to date.
	install, upgrade []string
	// version prints the version of an installed package, and fails or prints nothing
	// for others. dpkg's also knows removed packages, so it prints the status first.
	// repos prints something if there are sources of packages.
	version, repos []string
	// deb says that it takes Debian's packages.
	deb bool
	// renamed has the packages whose names are not those of Red Hat.
	renamed map[string]string
}

// managers are looked for in this order.
func managers() []manager {
	query := []string{"rpm", "-q", "--qf", "%{VERSION}-%{RELEASE}"}
	wait := "-oDPkg::Lock::Timeout=600" // seconds
	return []manager{
		{install: []string{"dnf", "-y", "install"}, upgrade: []string{"dnf", "-y", "upgrade"}, version: query,
			repos: []string{"dnf", "-q", "repolist"}},
		{install: []string{"zypper", "--non-interactive", "install"},
			upgrade: []string{"zypper", "--non-interactive", "update"}, version: query,
			repos: []string{"zypper", "-q", "repos"}, renamed: map[string]string{"dlm": "libdlm"}},
		{install: []string{"apt-get", "-y", wait, "install", "--no-upgrade"},
			upgrade: []string{"apt-get", "-y", wait, "install", "--only-upgrade"},
			version: []string{"dpkg-query", "-W", "-f", "${db:Status-Status} ${Version}"},
			repos:   []string{"apt-get", "indextargets"}, deb: true},
	}
}

// manager returns the package manager of this machine.
func (w *Worker) manager() (manager, error) {
	// Debian has packages of dnf and zypper, too, which know nothing of what is installed.
	_, err := w.Env.FS.Stat("/etc/debian_version")
	onDebian := err == nil
	for _, m := range managers() {
		if onDebian && !m.deb {
			continue
		}
		if _, err := w.Env.FS.Stat("/usr/bin/" + m.install[0]); err == nil {
			return m, nil
		}
	}
	return manager{}, errors.New("this node has none of the package managers dnf, zypper and apt-get")
}

func (m manager) packageOf(p product) string {
	if m.deb {
		return p.deb
	}
	return cmp.Or(m.renamed[p.rpm], p.rpm)
}

// installed returns the version of a product, "" if it is not installed.
func (w *Worker) installed(ctx context.Context, m manager, p product) string {
	if m.packageOf(p) == "" {
		return "haobox"
	}
	out, err := w.command(ctx, append(slices.Clone(m.version), m.packageOf(p))...)
	if err != nil {
		return ""
	}
	version, present := strings.CutPrefix(out, "installed ")
	if m.deb && !present {
		return ""
	}
	return strings.TrimSpace(version)
}

// install installs the missing packages of a request. Unless the argument "upgrade" is false, it also upgrades those
// that are present. A request without packages succeeds, because the original luci sends one as a placeholder.
func (w *Worker) install(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	wanted := slices.Concat(in.Elements("rpms"), in.Elements("sets"))
	if len(wanted) == 0 {
		return nil, nil
	}
	m, err := w.manager()
	if err != nil {
		return nil, err
	}
	var missing, present []string
	for _, e := range wanted {
		known := false
		for _, p := range products() {
			if !selects(e, "rpm", p.name, p.set) {
				continue
			}
			known = true
			if m.packageOf(p) == "" {
				continue // haobox does that itself.
			}
			if w.installed(ctx, m, p) == "" {
				missing = append(missing, m.packageOf(p))
			} else {
				present = append(present, m.packageOf(p))
			}
		}
		if !known {
			return nil, fmt.Errorf("no such package of the cluster: %.80q", e.Get("name"))
		}
	}
	if len(missing) > 0 {
		if err := w.runPackageManager(ctx, m.install, missing); err != nil {
			return nil, err
		}
	}
	upgrade, given := in.Bool("upgrade")
	if given && !upgrade {
		return nil, nil
	}
	if len(present) == 0 {
		return nil, nil
	}
	return nil, w.runPackageManager(ctx, m.upgrade, present)
}

// selects reports whether an element of a request means a package or a service, which has a name and belongs to a set.
// single is the element that names just one: "rpm" or "service".
// An element of any other kind selects nothing.
func selects(e *xmldoc.Element, single, name, set string) bool {
	wanted := e.Get("name")
	switch {
	case wanted == "":
		return false
	case e.Name == single:
		return wanted == name
	case e.Name == "set":
		return wanted == set
	}
	return false
}

// runPackageManager runs a package manager, and waits for it until ctx ends. The program is never interrupted, because
// that would leave packages half installed. Its output goes to a file and not to a pipe, so that it can outlive ricci.
func (w *Worker) runPackageManager(ctx context.Context, how, names []string) error {
	log := w.Dir + "/packages.log"
	f, err := w.Env.FS.OpenFile(log, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	args := slices.Concat(how, names)
	ended := make(chan error, 1)
	go func() {
		res, err := w.Env.Runner.Run(context.WithoutCancel(ctx),
			platform.Cmd{Path: args[0], Args: args, Stdout: f, Stderr: f,
				Env: append(w.Env.Environ(), "DEBIAN_FRONTEND=noninteractive", "ZYPP_LOCK_TIMEOUT=600")})
		if err == nil && !res.OK() {
			out, _ := w.Env.FS.ReadFile(log)
			err = fmt.Errorf("%s: %s",
				strings.Join(args, " "), cmp.Or(lastLine(string(out)), "exit status "+strconv.Itoa(res.ExitCode)))
		}
		ended <- err
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s is still running, and ricci has stopped waiting for it: see %s",
			strings.Join(args, " "), log)
	}
}

// listPackages serves two functions: rpm/list returns all products, and rpm/query only those in its argument "search".
func (w *Worker) listPackages(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	m, err := w.manager()
	if err != nil {
		return nil, err
	}
	search := in.Elements("search")
	wanted := func(kind, name string) bool {
		return search == nil ||
			slices.ContainsFunc(search, func(e *xmldoc.Element) bool {
				return e.Name == kind && e.Get("name") == name
			})
	}
	var rpms, sets []*xmldoc.Element
	for _, p := range products() {
		version := w.installed(ctx, m, p)
		if wanted("rpm", p.name) {
			rpms = append(rpms,
				xmldoc.NewElement("rpm", "name", p.name, "summary", m.packageOf(p), "description", m.packageOf(p),
					"version", version, "repo_version", ""))
		}
		if p.set == "" || !wanted("set", p.set) {
			continue
		}
		// A set counts as installed until one of its products is found missing.
		i := slices.IndexFunc(sets, func(e *xmldoc.Element) bool { return e.Get("name") == p.set })
		if i < 0 {
			i = len(sets)
			sets = append(sets, xmldoc.NewElement("set", "name", p.set, "summary", p.set, "description", p.set,
				"installed", "true", "in_repository", "true", "installable", "false", "upgradeable", "false"))
		}
		if version == "" {
			sets[i].SetAttr("installed", "false")
			sets[i].SetAttr("installable", "true")
		}
	}
	if search != nil {
		return ricci.Vars{ricci.Elements("result", append(rpms, sets...)...)}, nil
	}
	return ricci.Vars{ricci.Elements("rpms", rpms...), ricci.Elements("sets", sets...)}, nil
}

// repositories reports whether the package manager has any source of packages.
func (w *Worker) repositories(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	m, err := w.manager()
	if err != nil {
		return nil, err
	}
	out, err := w.command(ctx, m.repos...)
	if err != nil {
		return nil, err
	}
	return ricci.Vars{ricci.Bool("repository_configured", strings.TrimSpace(out) != "")}, nil
}
