package machineid

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

const (
	// maxLevels is how many nested hypervisors the instruction STSI can describe.
	maxLevels = 8
	// maxName is the longest text in a message of fenced, in bytes.
	maxName = 255
)

// Read returns what this machine says about itself. It needs no network. Only root can read the UUID on x86.
func Read(files platform.FS) config.Machine {
	read := func(name string) string {
		text, _ := files.ReadFile(name) // Each kind of machine has only some of the files.
		return string(text)
	}
	m := parseSysinfo(read("/proc/sysinfo"))
	switch {
	case m.Hypervisor == "" && m.Partition != "":
		// Linux runs directly in a partition (LPAR) of IBM Z. The CPC is the physical machine.
		m.CPC = cleanName(read("/sys/firmware/ocf/cpc_name"))
	case m == config.Machine{} && !inContainer(files): // A container would see the UUID of its host.
		// This is not IBM Z. x86 and ARM have only the first file, and POWER has only the second.
		m.UUID = cleanUUID(read("/sys/class/dmi/id/product_uuid") + read("/proc/device-tree/vm,uuid"))
	}
	return m
}

func inContainer(files platform.FS) bool {
	marks := []string{"/run/systemd/container", "/run/.containerenv", "/.dockerenv"}
	return slices.ContainsFunc(marks, func(name string) bool {
		_, err := files.Stat(name)
		return err == nil
	})
}

// parseSysinfo reads the text of /proc/sysinfo, which only IBM Z has. VM00 is the innermost guest.
func parseSysinfo(text string) config.Machine {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, ":")
		values[strings.Join(strings.Fields(key), " ")] = cleanName(value)
	}
	m := config.Machine{
		Partition: values["LPAR Name"], LongPartition: values["LPAR Extended Name"],
		Serial: strings.TrimLeft(values["Sequence Code"], "0"),
	}
	switch program, uuid := values["VM00 Control Program"], cleanUUID(values["VM00 UUID"]); {
	case strings.HasPrefix(program, "z/VM"):
		m.Hypervisor, m.Guest = config.ZVM, values["VM00 Name"]
	case program != "" || uuid != "": // KVM cuts "VM00 Name" to 8 characters.
		m.Hypervisor, m.Guest, m.UUID = config.Libvirt, values["VM00 Extended Name"], uuid
	}
	// With nested hypervisors, the higher levels are the guests around this one.
	var outer []string
	for level := 1; level < maxLevels; level++ {
		if name := values[fmt.Sprintf("VM%02d Name", level)]; name != "" {
			outer = append(outer, name)
		}
	}
	m.Outer = cleanName(strings.Join(outer, "/"))
	return m
}

// cleanName removes the padding of a name. It returns "" for one that would not reach the other nodes unchanged.
func cleanName(text string) string {
	text = strings.Trim(text, " \t\n\x00")
	garbled := func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	if len(text) > maxName || strings.ContainsFunc(text, garbled) {
		return ""
	}
	return text
}

// cleanUUID returns "" for the UUID of zeros, which a machine without one reports.
func cleanUUID(text string) string {
	text = strings.ToLower(cleanName(text))
	if strings.Trim(text, "0-") == "" {
		return ""
	}
	return text
}
