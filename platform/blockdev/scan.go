//go:build linux

package blockdev

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Number is a device number.
type Number struct{ Major, Minor uint32 }

func (n Number) String() string { return fmt.Sprintf("%d:%d", n.Major, n.Minor) }

// NumberOf returns the number of the block device behind a path.
func NumberOf(path string) (Number, error) {
	st, err := os.Stat(path)
	if err != nil {
		return Number{}, err
	}
	n, is := number(st)
	if !is {
		return Number{}, fmt.Errorf("%s: %w", path, ErrNotBlock)
	}
	return n, nil
}

func number(st os.FileInfo) (Number, bool) {
	sys, is := st.Sys().(*syscall.Stat_t)
	if !is || !isBlockDevice(st) {
		return Number{}, false
	}
	return Number{unix.Major(uint64(sys.Rdev)), unix.Minor(uint64(sys.Rdev))}, true
}

func isBlockDevice(st os.FileInfo) bool {
	return st.Mode()&os.ModeDevice != 0 && st.Mode()&os.ModeCharDevice == 0
}

// RAID is a device's role in md(4).
type RAID int

// Values of RAID.
const (
	NoRAID RAID = iota
	Array       // an array itself
	Part        // a member of an active array
)

// Info is a block device that sysfs has.
type Info struct {
	Number Number
	// Name is the kernel's: "sda1".
	Name string
	// Paths are its device files and their symlinks in /dev. Those in a folder come before those in its subfolders.
	Paths []string
	// Holders is how many devices, such as those of LVM or multipath, are built on this one. For a partition, it is at
	// least the number for its disk.
	Holders int
	RAID    RAID
}

// Candidate reports whether the device could hold a shared disk: it can be opened,
// and no local device is built on it (mkqdisk(8)).
func (d Info) Candidate() bool { return len(d.Paths) > 0 && d.Holders == 0 && d.RAID == NoRAID }

// Roots are the folders that Scan reads; tests have their own.
type Roots struct {
	Sys, Dev, Proc string
	// Number tells the device number of a path in Dev; nil means the
	// kernel's.
	Number func(path string) (Number, bool)
}

// SystemRoots returns /sys, /dev and /proc. path maps each to its real place, as the method Path of platform.FS does.
func SystemRoots(path func(string) string) Roots {
	return Roots{Sys: path("/sys"), Dev: path("/dev"), Proc: path("/proc")}
}

// maxDepth bounds the walks of /sys and /dev. Our choice: the devices are at most four levels down.
const maxDepth = 8

// Scan lists the block devices in the order of sysfs. What cannot be read is
// left out: a device may go away meanwhile. Only a missing /sys/block is an
// error.
func Scan(r Roots) ([]Info, error) {
	block := filepath.Join(r.Sys, "block")
	entries, err := os.ReadDir(block)
	if err != nil {
		return nil, fmt.Errorf("list the block devices: %w", err)
	}
	s := scanner{roots: r, index: map[Number]int{}}
	for _, e := range entries {
		// These entries are symlinks into /sys/devices. The walk below them follows no further symlinks.
		if dir, err := filepath.EvalSymlinks(filepath.Join(block, e.Name())); err == nil {
			s.addDevices(dir, e.Name(), 0, 0)
		}
	}
	if r.Number == nil {
		s.roots.Number = func(path string) (Number, bool) {
			n, err := NumberOf(path)
			return n, err == nil
		}
	}
	s.addPaths(r.Dev, 0)
	s.markRAID()
	return s.all, nil
}

// scanner is one call of Scan.
type scanner struct {
	roots Roots
	all   []Info
	index map[Number]int // the position of each device in all
}

// addDevices adds the device of a folder in sysfs, if it has one, and those of its subfolders, which are its
// partitions. holders is the count for the device above, or 0.
func (s *scanner) addDevices(dir, name string, holders, depth int) {
	entries, err := os.ReadDir(dir)
	if err != nil || depth > maxDepth {
		return
	}
	if n, ok := parseNumber(readLine(filepath.Join(dir, "dev"))); ok {
		// If a disk is in use, its partitions must not be used either.
		holders = max(holders, countEntries(filepath.Join(dir, "holders")))
		if _, seen := s.index[n]; !seen {
			s.index[n] = len(s.all)
			s.all = append(s.all, Info{Number: n, Name: name, Holders: holders})
		}
	}
	for _, e := range entries {
		if e.IsDir() {
			s.addDevices(filepath.Join(dir, e.Name()), e.Name(), holders, depth+1)
		}
	}
}

// addPaths gives the devices their paths in a folder of /dev. It takes the files before the subfolders, so that the
// kernel's own name comes before those in /dev/disk.
func (s *scanner) addPaths(dir string, depth int) {
	entries, err := os.ReadDir(dir)
	if err != nil || depth > maxDepth {
		return
	}
	for _, e := range entries {
		if e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if n, is := s.roots.Number(path); is {
			if i, known := s.index[n]; known {
				s.all[i].Paths = append(s.all[i].Paths, path)
			}
		}
	}
	for _, e := range entries {
		if e.IsDir() && !strings.HasPrefix(e.Name(), ".") {
			s.addPaths(filepath.Join(dir, e.Name()), depth+1)
		}
	}
}

// markRAID marks the active arrays and their members. /proc/mdstat has a line like this for each array:
//
//	md0 : active raid1 sdb1[1] sda1[0](F)
func (s *scanner) markRAID() {
	text, err := os.ReadFile(filepath.Join(s.roots.Proc, "mdstat"))
	if err != nil {
		return
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		activeArray := len(f) >= 4 && f[1] == ":" && f[2] == "active"
		if !activeArray {
			continue
		}
		s.mark(f[0], Array)
		for _, m := range f[3:] {
			if name, _, is := strings.Cut(m, "["); is {
				s.mark(name, Part)
			}
		}
	}
}

func (s *scanner) mark(name string, as RAID) {
	if i := slices.IndexFunc(s.all, func(d Info) bool { return d.Name == name }); i >= 0 {
		s.all[i].RAID = as
	}
}

func readLine(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func countEntries(dir string) int {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0
	}
	return len(entries)
}

func parseNumber(text string) (Number, bool) {
	major, minor, ok := strings.Cut(text, ":")
	a, err1 := strconv.ParseUint(major, 10, 32)
	b, err2 := strconv.ParseUint(minor, 10, 32)
	valid := ok && err1 == nil && err2 == nil
	return Number{uint32(a), uint32(b)}, valid
}
