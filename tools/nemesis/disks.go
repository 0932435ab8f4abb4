// This file takes snapshots of the machines' disks, puts them back, copies them and damages them. A "machine" is one
// of the lab's containers, n1 to n9. The first ones are the cluster's nodes, and the others can boot copies of those.
//
// A lab controls the machines. A cluster is a lab that is up, and a round is one sequence of faults on a cluster.

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// sysinfo stands in for /proc/sysinfo, which a container cannot have. Both names have the same length, so that
// withSysinfo can replace one by the other in the binary.
const sysinfo = "/etc/_sysinfo"

// withSysinfo returns a copy of the lab's build that reads sysinfo. The caller removes it, even after an error.
func (l *lab) withSysinfo() (build string, err error) {
	build, err = os.MkdirTemp(filepath.Dir(l.build), "sysinfo.")
	if err != nil {
		return "", err
	}
	return build, l.shell(`cp -a "$1/." "$2"; LC_ALL=C sed -i "s|/proc/sysinfo|$3|g" "$2/usr/sbin/haobox"`,
		l.build, build, sysinfo)
}

// shell runs a script on this computer, up to the first command that fails.
func (l *lab) shell(script string, args ...string) error {
	_, err := l.run(l.ctx, toolLimit, nil, append([]string{"sh", "-ec", script, "sh"}, args...)...)
	return err
}

// disk is the folder with all that a machine has written. It may be changed only while the machine is off.
func (l *lab) disk(machine string) string { return filepath.Join(l.dir, machine, "upper") }

// root is the root folder of a machine that is running.
func (l *lab) root(machine string) string {
	_, systemdPID := l.state(machine)
	return "/proc/" + systemdPID + "/root"
}

// install writes a file on a machine that is off.
func (l *lab) install(machine, file, text string) error {
	file = l.disk(machine) + file
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644))
}

// setGuest tells a machine which guest it is, and on which mainframe. The cluster runs on the first.
func (l *lab) setGuest(machine, name string, mainframe int) error {
	return l.install(machine, sysinfo, fmt.Sprintf("Manufacturer:         IBM\nType:                 3931\n"+
		"Sequence Code:        %016[2]d\nPlant:                02\n\nLPAR Name:            LP%[2]d\n\n"+
		"VM00 Name:            %[1]s\nVM00 Control Program: z/VM    7.4.0\n", name, mainframe))
}

func (c *cluster) snapshotFolder(node string, number int) string {
	return filepath.Join(c.lab.dir, "snapshots", node, fmt.Sprint(number))
}

// takeSnapshots saves the disks of all nodes. The nodes may be running, so a file can vanish during the copy, which is
// why an error is only logged.
func (r *round) takeSnapshots() {
	r.snapshots++
	for _, n := range r.shape.nodes() {
		err := r.lab.shell(`mkdir -p "$2"; cd "$1"; cp -a --parents etc var/lib "$2"`,
			r.lab.disk(n), r.snapshotFolder(n, r.snapshots))
		r.lab.log(fmt.Sprint("snapshot ", r.snapshots, " of ", n), "", err)
	}
}

// putBack restores a snapshot of node on machine, which must be off. age counts back from the newest snapshot, which
// is 0, and stops at the oldest.
func (c *cluster) putBack(node string, age int, machine string) error {
	number := max(c.snapshots-age, 1)
	err := c.lab.shell(`mkdir -p "$1"; cd "$1"; rm -rf etc var/lib; cp -a "$2/." .`,
		c.lab.disk(machine), c.snapshotFolder(node, number))
	c.lab.log(fmt.Sprint(machine, " gets snapshot ", number, " of ", node), "", err)
	return err
}

// copiesOf returns the machines in which the copies of nodes boot: n5 for n1, n6 for n2, and so on.
func copiesOf(nodes []string) (machines []string) {
	for _, n := range nodes {
		digit := n[1] // Only clusters of up to maxCopied nodes are copied, so the sum is a digit too.
		machines = append(machines, fmt.Sprintf("n%c", digit+maxCopied))
	}
	return machines
}

// withCopies boots copies of nodes, calls do, and switches them off. They have the host names of their originals, and
// on the copies those names resolve to the copies. The arguments of s say where they boot (aPlace), and how old their
// snapshots are (aMoment).
func (r *round) withCopies(s step, nodes []string, do func(copies []string) error) error {
	copies, renames := copiesOf(nodes), ""
	// renames is a script of sed for /etc/hosts. It deletes the line of each original, and gives that name to the line
	// of its copy.
	for i, n := range nodes {
		renames += fmt.Sprintf("/ %s /d;s/ %s / %[1]s /;", n, copies[i])
	}
	defer func() {
		for _, machine := range copies {
			_ = r.on(machine, "haobox status") // This is for the log.
			r.lab.do("crash", machine)
			r.zvm("guest", guest(machine), "off")
		}
	}()
	for i, machine := range copies {
		// A copy is either another guest on the same mainframe, or a guest with the original's name on a second one.
		name, mainframe := guest(machine), 1
		if s.arg(aPlace) == "other-zvm" {
			name, mainframe = guest(nodes[i]), 2
		}
		// The lab writes the host name and /etc/hosts at each boot, so an early unit has to change them.
		err := errors.Join(r.putBack(nodes[i], s.number(aMoment), machine), r.lab.setGuest(machine, name, mainframe),
			r.lab.install(machine, "/etc/systemd/system/systemd-tmpfiles-setup.service.d/copy.conf", fmt.Sprintf(
				"[Service]\nExecStartPre=hostname %s\nExecStartPre=sed -i '%s' /etc/hosts\n", nodes[i], renames)))
		if err != nil {
			return err
		}
		r.switchOn(machine)
	}
	return do(copies)
}

// clusterFiles returns the files of the cluster on a running machine, folder by folder.
func (l *lab) clusterFiles(machine string) (folders [][]string) {
	for _, top := range []string{"etc/cluster", "etc/corosync", "var/lib/haobox"} {
		var files []string
		_ = fs.WalkDir(os.DirFS(l.root(machine)), top, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() { // What is missing or has just vanished is skipped.
				files = append(files, "/"+path)
			}
			return nil
		})
		// Numbered files, such as those of a history, must not crowd the others out. So of the names that differ only
		// in their digits, only the last one is kept.
		slices.Reverse(files)
		files = slices.CompactFunc(files, func(a, b string) bool { return withoutDigits(a) == withoutDigits(b) })
		if files != nil {
			folders = append(folders, files)
		}
	}
	return folders
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(c rune) bool { return '0' <= c && c <= '9' }), "")
}

// pickFile maps any rank from 0 up to one of the files, or to "" if there are none. Consecutive ranks take the folders
// in turn, so each folder is picked equally often, however many files it has.
func pickFile(folders [][]string, rank int) string {
	if len(folders) == 0 {
		return ""
	}
	files := folders[rank%len(folders)]
	return files[rank/len(folders)%len(files)]
}

var damages = []string{"delete", "empty", "truncate", "flip"}

// spoilFile does one of damages. choice selects the bit to flip.
func spoilFile(file, damage string, choice int) error {
	data, err := os.ReadFile(file)
	switch {
	case err != nil:
		return err
	case damage == "delete":
		return os.Remove(file)
	case damage == "empty":
		data = nil
	case damage == "truncate":
		data = data[:len(data)/2]
	case len(data) > 0: // The damage is "flip".
		data[choice/8%len(data)] ^= 1 << (choice % 8)
	}
	return os.WriteFile(file, data, 0o600)
}
