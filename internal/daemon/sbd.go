//go:build linux

// This file tracks which nodes can be fenced with sbd. fence_sbd writes a "poison pill" to a shared disk. That proves
// nothing unless the victim runs sbd with a watchdog. A node that does not is "unguarded".
//
//  1. rgmanager checks its own node, because fenced lacks the rights, and writes any fault into a file.
//  2. fenced puts that fault into the node's report, which all nodes get.
//  3. Each node saves on disk which nodes have last reported the fault. fence_sbd reads that when the victim can no
//     longer be asked.

package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sbd"
)

const (
	// sbdFaultFile says why sbd does not guard this node. It is missing if it does, or need not.
	sbdFaultFile = RunDir + "/rgmanager.sbd"
	// unguardedDir has a file for each node whose last report had that fault. It outlives a boot.
	unguardedDir = "/var/lib/haobox/without-sbd"
)

// CheckSBD returns why a poison pill might not end this node. node is its name. It returns nil if no fence method of
// the node sends one.
func CheckSBD(ctx context.Context, env platform.Env, conf *config.Config, node string) error {
	for _, s := range conf.SBDSlots(conf.Node(node)) {
		devices := s.Devices
		if len(devices) == 0 {
			devices = sbd.Configured(env.FS)
		}
		err := sbd.Client{Env: env}.Guards(ctx, devices, s.Name)
		if err != nil {
			return err
		}
	}
	return nil
}

// SBDWatch repeats CheckSBD cheaply, and puts the result into the node's report. The zero value is ready.
type SBDWatch struct {
	// good names the sbd process and the node's slots on the disks that have passed the check. They are not checked
	// again: a daemon that loses its disks resets the node, and the others must be able to rely on that.
	good string
}

// Look checks this node, writes or removes the file for the node's report, and returns the fault or nil.
func (w *SBDWatch) Look(ctx context.Context, env platform.Env, conf *config.Config, node string) (fault error) {
	// seen names what this call would check. It is never "", which in w.good means that nothing has passed.
	seen := "no sbd"
	if slots := conf.SBDSlots(conf.Node(node)); slots != nil {
		seen = fmt.Sprint(sbd.Daemon(env.FS), slots)
	}
	if seen == w.good {
		return nil
	}
	fault = CheckSBD(ctx, env, conf, node)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case fault != nil:
		w.good = ""
		// The file is written only if it does not have this fault yet. If both writes fail, the next Look tries again.
		if notedSBDFault(env.FS) == fault.Error() {
			return fault
		}
		err := env.FS.WriteFile(sbdFaultFile, []byte(fault.Error()), 0o600)
		if err != nil {
			_ = env.FS.WriteFile(sbdFaultFile, nil, 0o600) // An empty file fits on a full disk.
		}
		return fault
	}
	// If the file stays, the node is still reported as unguarded, which is safe, and the next Look tries again.
	err := env.FS.Remove(sbdFaultFile)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		w.good = seen
	}
	return nil
}

// notedSBDFault returns what SBDWatch has found, or "". A file that is empty or cannot be read counts as a fault.
func notedSBDFault(files platform.FS) string {
	_, err := files.Stat(sbdFaultFile)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	text, _ := files.ReadFile(sbdFaultFile)
	if len(text) == 0 {
		return "see rgmanager.log"
	}
	return string(text)
}

// sbdProblems returns the problem for the node's report if it is fenced with sbd and is unguarded.
func sbdProblems(files platform.FS, conf *config.Config, node string) []finding.Finding {
	if conf.SBDSlots(conf.Node(node)) == nil {
		return nil
	}
	if fault := notedSBDFault(files); fault != "" {
		return []finding.Finding{statuspage.Unguarded(node, fault)}
	}
	return nil
}

func unguardedFile(node string) string { return path.Join(unguardedDir, "node-"+url.PathEscape(node)) }

// Unguarded reports whether a node's last report said that a poison pill might not end it. It also returns true if the
// saved state cannot be read.
func Unguarded(files platform.FS, node string) bool {
	_, err := files.Stat(unguardedFile(node))
	return !errors.Is(err, fs.ErrNotExist)
}

// noteUnguarded saves on disk which of the reporting nodes are unguarded. Nodes without a report keep their state.
func noteUnguarded(files platform.FS, reports []api.NodeReport) (err error) {
	isUnguarded := func(p finding.Finding) bool { return p.Kind == statuspage.KindUnguarded }
	for _, r := range reports {
		reported := slices.ContainsFunc(r.Problems, isUnguarded)
		switch saved := Unguarded(files, r.Node); {
		case reported && !saved:
			err = errors.Join(err, files.MkdirAll(unguardedDir, 0o755),
				files.WriteFile(unguardedFile(r.Node), nil, 0o644))
		case saved && !reported:
			err = errors.Join(err, files.Remove(unguardedFile(r.Node)))
		}
	}
	return err
}
