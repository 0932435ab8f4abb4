// This file parses what the doctor reads about UDP sockets, kernel modules, and the channel devices of IBM Z.

package doctor

import (
	"path"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/util/lazyregexp"
)

// readSockets adds the ports of /proc/net/udp or udp6 (proc_net(5)) to ports, by the
// inode of their sockets.
func readSockets(text string, ports map[string]int) {
	for line := range strings.Lines(text) {
		w := strings.Fields(line)
		// Field 1 is the local ADDRESS:PORT in hexadecimal, and field 9 is the inode.
		if len(w) < 10 {
			continue
		}
		_, hex, _ := strings.Cut(w[1], ":")
		if port, err := strconv.ParseUint(hex, 16, 16); err == nil {
			ports[w[9]] = int(port)
		}
	}
}

// readModules returns the names of modules: the first word of each line, as in
// /proc/modules, or a path, as in modules.dep and modules.builtin (depmod(8)).
func readModules(text string) map[string]bool {
	out := map[string]bool{}
	for line := range strings.Lines(text) {
		if w := strings.Fields(line); len(w) > 0 {
			name, _, _ := strings.Cut(path.Base(strings.TrimSuffix(w[0], ":")), ".ko")
			out[strings.ReplaceAll(name, "-", "_")] = true
		}
	}
	return out
}

// busID is a device's name in the channel subsystem: "0.0.0200".
const busID = `[0-9a-f]\.[0-3]\.[0-9a-f]{4}`

// deviceInPath matches a device in a path of sysfs.
var deviceInPath = lazyregexp.New(`/(` + busID + `)\b`)

// busOf returns the bus ID of a disk from its path in sysfs, and its device type as chzdev names it. For a SCSI disk,
// these are those of its adapter. It returns nothing for a virtio disk of a KVM guest, which the kernel brings online
// by itself.
func busOf(sysfs string) (bus, typ string) {
	all := deviceInPath().FindAllStringSubmatch(sysfs, -1)
	if len(all) == 0 || strings.Contains(sysfs, "/virtio") {
		return "", ""
	}
	// The path has the subchannel first and the device after it, as in css0/0.0.0003/0.0.0200/block/dasda.
	bus, typ = all[len(all)-1][1], "dasd"
	if strings.Contains(sysfs, "/host") { // Only a SCSI disk has a hostN in its path.
		typ = "zfcp-host"
	}
	return bus, typ
}

// deviceRange matches a device, or a range of them.
var deviceRange = lazyregexp.New(`(` + busID + `)(?:-(` + busID + `))?`)

// dasdParameter matches the kernel's parameter dasd.
var dasdParameter = lazyregexp.New(`\bdasd=([0-9a-f,-]+)`)

// onlineAtBoot reports whether a text brings a device online: udev's rules as chzdev writes
// them, dasd.conf, zfcp.conf, or the kernel's parameters rd.dasd and dasd with
// their ranges.
func onlineAtBoot(bus, text string) bool {
	if bus == "" {
		return false
	}
	for line := range strings.Lines(strings.ToLower(text)) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for _, m := range deviceRange().FindAllStringSubmatch(line, -1) {
			first, last := m[1], m[2] // Bus IDs have a fixed width, so they can be compared as strings.
			inRange := last != "" && first <= bus && bus <= last
			if first == bus || inRange {
				return true
			}
		}
		// The parameter dasd may also have bare device numbers without "0.0.", as in dasd=200-20f,300.
		for _, m := range dasdParameter().FindAllStringSubmatch(line, -1) {
			for _, part := range strings.Split(m[1], ",") {
				first, last, isRange := strings.Cut(part, "-")
				if !isRange {
					last = first
				}
				number := strings.TrimPrefix(bus, "0.0.")
				if pad(first) <= number && number <= pad(last) {
					return true
				}
			}
		}
	}
	return false
}

// pad fills a device number up to four digits with leading zeros.
func pad(s string) string { return strings.Repeat("0", max(0, 4-len(s))) + s }
