// This file wipes a machine that has left its cluster. It removes each copy of that cluster's configuration, keys and
// secrets, so that the machine can neither start the cluster again nor use its fence devices.
//
// ricci is the agent through which a node is managed. Its clients are the consoles whose certificates it trusts, such
// as luci and the command ccs. ccs keeps its key and its backups of cluster.conf in ~/.ccs.

package truststore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/reserve"
	"github.com/haobox/haobox/platform/systemd"
)

// ErrRunning means that a node cannot be wiped, because the cluster is running on it.
var ErrRunning = errors.New(
	`the cluster is running on this node: run "systemctl disable --now haobox-cluster.target" first`)

// filesBelow returns the files and links of a folder and its subfolders. It follows no link.
func filesBelow(files platform.FS, dir string) (all []string, err error) {
	list, err := files.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range list {
		if name := path.Join(dir, f.Name()); f.IsDir() {
			more, fault := filesBelow(files, name)
			all, err = append(all, more...), cmp.Or(err, fault)
		} else if f.Type().IsRegular() || f.Type()&fs.ModeSymlink != 0 {
			all = append(all, name)
		}
	}
	return all, err
}

// confOfFile returns the configuration in a file, or nil.
func confOfFile(files platform.FS, name string) *config.Config {
	if info, err := files.Stat(name); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	text, _ := config.Read(files, name) // A file that cannot be read does not parse.
	doc, err := config.Parse(name, text)
	if err != nil || doc.Root.Name != "cluster" {
		return nil
	}
	return config.Decode(doc)
}

// copies are the files that a wipe removes.
type copies struct {
	// confs are the configurations. They go last, so that a second attempt finds the cluster again.
	confs, others []string
	// named are the files with secrets that the configurations name.
	named []string
}

const haoboxState, haoboxRun = "/var/lib/haobox", "/run/haobox"

// isClusterFile reports whether the name of a file shows that it has state or secrets of a cluster.
func isClusterFile(files platform.FS, name string) bool {
	dir, base := path.Split(name)
	outlivesCluster := path.Ext(name) == ".lock" || dir == reserve.Folder+"/"
	switch {
	case strings.HasPrefix(name, haoboxState+"/"), strings.HasPrefix(name, secrets.Dir+"/"):
		return true
	case strings.HasPrefix(name, haoboxRun+"/") && !outlivesCluster:
		return true
	case slices.Contains(config.FenceFiles(), name), strings.HasPrefix(name, config.FenceKeyFile+"."):
		return true
	case name == corosyncconf.KeepPath: // It marks a corosync.conf that is maintained by hand.
		return true
	case dir == qnetd.Database+"/" && qnetd.Installed(files) != "": // It has the certificates for the quorum device.
		return true
	case strings.Contains(base, "cluster.conf"): // It is a damaged copy, or an editor's.
		return true
	}
	return dir == "/etc/corosync/" && strings.Contains(base, "authkey")
}

// findCopies lists the files of a cluster on this machine. homes are the home directories with backups of ccs.
func findCopies(env platform.Env, cluster string, homes []string) (c copies, err error) {
	dirs := []string{haoboxState, haoboxRun, "/etc/corosync", "/etc/cluster"}
	for _, home := range homes {
		dirs = append(dirs, home+"/.ccs/backup")
	}
	target := config.Target(env.FS, config.Path)
	all := []string{target, target + ".old"}
	for _, dir := range dirs {
		more, err := filesBelow(env.FS, dir)
		if err != nil {
			return c, err
		}
		all = append(all, more...)
	}
	for _, name := range all {
		switch conf := confOfFile(env.FS, name); {
		case conf != nil && conf.Name == cluster:
			var elsewhere config.SecretSources
			config.NewRedactor().LearnConfig(conf.Doc, &elsewhere) // It lists the files that hold passwords.
			key, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
			c.confs = append(c.confs, name)
			c.named = append(c.named, key)
			c.named = append(c.named, elsewhere.Files...)
		case conf != nil:
			continue // It belongs to another cluster.
		case isClusterFile(env.FS, name):
			c.others = append(c.others, name)
		case path.Dir(name) == "/etc/corosync":
			text, _ := env.FS.ReadFile(name) // A file that cannot be read is not shown to be ours, and stays.
			if corosyncconf.Ours(text) {
				c.others = append(c.others, name)
			}
		}
	}
	return c, nil
}

// Wipe removes what this machine has of a cluster that it has left, and all its clients but
// the one with the ID keep. It calls stop before it removes anything. The report has the
// certificates with which this machine was a client. A machine of another cluster is refused.
// home is the home directory of the user who asks, or "" for that of this process.
func Wipe(env platform.Env, cluster, keep, home string, stop func() error) (r trust.Report, err error) {
	if conf := confOfFile(env.FS, config.Path); conf != nil && conf.Name != cluster {
		return r, fmt.Errorf("this machine belongs to cluster %s, not to %.40q", conf.Name, cluster)
	}
	const evenWithoutConf = false
	return wipe(env, cluster, keep, home, stop, evenWithoutConf)
}

// WipeOwn is Wipe for root on this machine, when the daemons have ended. cluster is "" if no configuration can be
// read. left is what a person still has to do.
func WipeOwn(env platform.Env, cluster string) (left []string, err error) {
	const keep, home, evenWithoutConf = "", "", true
	r, err := wipe(env, cluster, keep, home, func() error { return nil }, evenWithoutConf)
	return r.Left, err
}

// wipe does the work of Wipe. Unless evenWithoutConf is true, it removes nothing if it finds no configuration of the
// cluster, because the other files could then belong to another cluster.
func wipe(
	env platform.Env, cluster, keep, home string, stop func() error, evenWithoutConf bool,
) (r trust.Report, err error) {
	homes := slices.Compact([]string{"/root", cmp.Or(home, env.Getenv("HOME"), "/root")})
	for _, id := range heldCertificates(env.FS, homes...) {
		r.Trusts = append(r.Trusts, trust.Trust{ID: id})
	}
	c, err := findCopies(env, cluster, homes)
	if err != nil {
		return r, fmt.Errorf("look for copies: %w", err)
	}
	if len(c.confs) == 0 && !evenWithoutConf {
		for _, name := range c.others {
			if _, err := env.FS.Lstat(name); err == nil && strings.HasPrefix(name, "/etc/") {
				r.Left = append(r.Left, fmt.Sprintf("remove %s if it belongs to cluster %s", name, cluster))
			}
		}
		return r, nil
	}
	if err := stop(); err != nil {
		return r, err
	}
	// A wipe is not interrupted halfway. Each call to firewalld has a limit.
	if err := firewall.Close(context.Background(), env); err != nil {
		r.Left = append(r.Left, err.Error())
	}
	// A file with a secret is removed only in the cluster's own folders. Elsewhere, it may be on shared storage.
	for _, name := range slices.Compact(slices.Sorted(slices.Values(c.named))) {
		if slices.Contains([]string{"/etc/cluster", "/etc/corosync", secrets.Dir}, path.Dir(name)) {
			c.others = append(c.others, name)
		} else if _, err := env.FS.Stat(name); err == nil {
			r.Left = append(r.Left, fmt.Sprintf("remove the secret %s unless other nodes share that file", name))
		}
	}
	r.Left = append(r.Left, removeKeys(env, cluster, keep, homes)...)
	if err := c.removeFiles(env.FS, keep); err != nil {
		return r, fmt.Errorf("remove the copies: %w", err)
	}
	return r, nil
}

// removeFiles removes all clients but the one with the ID keep, and then the copies, in stages. It finishes a stage
// despite a failure, but begins no further one, so that a second attempt still finds the configurations.
func (c copies) removeFiles(files platform.FS, keep string) error {
	err := (&Clients{FS: files}).removeIf(func(f clientFile) bool { return trust.ID(f.der) != keep })
	// The record of keys and secrets goes first, because the other files would be repaired from it.
	for _, stage := range [][]string{{secrets.RecordPath, secrets.IndexPath}, c.others, c.confs} {
		if err != nil {
			return err
		}
		for _, name := range stage {
			if failure := remove(files, name); failure != nil {
				err = failure
			}
		}
	}
	return err
}

// removeKeys deletes the private keys that have served only this cluster, and returns what a person still has to do.
// ricci's key normally stays, because consoles know the machine by it. It is removed only on a guest that was cloned
// from a node, where it is a copy of that node's key. ricci is then restarted.
func removeKeys(env platform.Env, cluster, keep string, homes []string) (left []string) {
	report := func(err error) {
		if err != nil {
			left = append(left, err.Error())
		}
	}
	reason := stayout.Current(env.FS)
	clonedGuest := reason != nil && reason.WrongMachine
	for _, home := range homes {
		id := certificateID(env.FS, home+"/.ccs")
		if id == "" || id == keep {
			continue
		}
		if clonedGuest || !managesOthers(env.FS, home, cluster) {
			report(identity.Remove(env.FS, home, ".ccs"))
		}
	}
	if clonedGuest {
		report(identity.Remove(env.FS, StateDir, path.Base(CertDir)))
		report(systemd.Ctl{Runner: env.Runner}.Run(context.Background(),
			"--no-block", "try-restart", "haobox-ricci.service"))
	}
	return left
}

// managesOthers reports whether the ccs of a home directory has changed another cluster.
func managesOthers(files platform.FS, home, cluster string) bool {
	backups, _ := filesBelow(files, home+"/.ccs/backup") // findCopies has read them.
	return slices.ContainsFunc(backups, func(name string) bool {
		conf := confOfFile(files, name)
		return conf != nil && conf.Name != cluster
	})
}
