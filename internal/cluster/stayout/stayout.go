// Package stayout keeps a node out of its cluster, for a reason that has a remedy. An outdated or cloned node
// that started anyway could form a second cluster on the same disks.
//
// Before corosync starts, a preparation step checks the node and writes corosync.conf. If a check returns a *Reason,
// that step calls Begin. From then on corosync has no configuration and the daemons refuse to work, also after a
// reboot. haobox-retry.service sends an alert and repeats the preparation, and the first one that passes calls End.
package stayout

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform"
)

const (
	// reasonPath holds the Reason.
	reasonPath = "/var/lib/haobox/stays-out.json"
	// CorosyncPath holds corosync.conf meanwhile, because only that file says which ciphers the cluster uses.
	CorosyncPath = "/var/lib/haobox/corosync.conf"
)

// Reason says why this node must not join. Every user can read it, so it has no secrets.
type Reason struct {
	// Text names what differs.
	Text string `json:"text"`
	// Remedy tells the administrator what to do.
	Remedy string `json:"remedy"`
	// WrongMachine says that the node's fence devices control another machine, so that nobody must use them.
	WrongMachine bool `json:"wrong_machine,omitempty"`
	// unknown says that the record cannot be read, so that there may be none.
	unknown bool
}

// Problem returns the reason as a sentence, without the remedy.
func (r *Reason) Problem() string { return "this node stays out of the cluster: " + r.Text }

func (r *Reason) Error() string { return r.Problem() + "; " + r.Remedy }

// Current returns why this node stays out, or nil if it is known not to. A record that cannot be read is a reason too.
func Current(files platform.FS) *Reason {
	text, err := files.ReadFile(reasonPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return &Reason{
			Text:   "it cannot find out whether it may join: " + err.Error(),
			Remedy: `repair that file or its disk, and run "haobox node start"`, unknown: true,
		}
	}
	var r Reason
	if json.Unmarshal(text, &r) != nil || r.Text == "" {
		return &Reason{Text: reasonPath + " is damaged", Remedy: `"haobox node start" checks the node again`}
	}
	return &r
}

// HasBegun reports whether this node is known to have been taken out already. If it is not, a check that finds a
// reason must still stop corosync.
func HasBegun(files platform.FS) bool {
	r := Current(files)
	return r != nil && !r.unknown
}

// Record makes r the current reason.
func Record(files platform.FS, r *Reason) error {
	if old := Current(files); old != nil && *old == *r {
		return nil
	}
	text, _ := json.Marshal(r) // Strings and a bool always encode.
	return errors.Join(files.MkdirAll(path.Dir(reasonPath), 0o755), files.WriteFile(reasonPath, text, 0o644))
}

// Begin records the reason. It also moves corosync.conf to CorosyncPath, because systemd may start corosync although
// the preparation has failed. It leaves a file alone that haobox has not generated. The file is removed even if the
// other steps fail, as on a full disk.
func Begin(files platform.FS, r *Reason) error {
	err := Record(files, r)
	conf, _ := files.ReadFile(corosyncconf.Path) // It is gone after the first call.
	if !corosyncconf.Ours(conf) {
		return err
	}
	return errors.Join(err, files.WriteFile(CorosyncPath, conf, 0o644), files.Remove(corosyncconf.Path))
}

// End lets the node in again. The caller has made a new corosync.conf.
func End(files platform.FS) error {
	for _, name := range []string{reasonPath, CorosyncPath} {
		_, err := files.Lstat(name) // On a read-only file system, even the removal of a missing file fails.
		if err == nil {
			err = files.Remove(name)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
