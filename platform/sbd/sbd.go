// Package sbd talks to the program sbd(8), and looks at its daemon. It knows sbd only from its manual page and from
// runs of version 1.5.2, and never touches a disk itself.
//
// sbd fences through shared disks, on which each node has a slot. A node that finds a "poison pill" in its slot resets
// itself, and its watchdog does so if it hangs. msgwait is the time after which a message counts as delivered.
package sbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/shellvars"
)

const (
	// commandLimit bounds a run of sbd, apart from msgwait. Our choice: sbd gives each read or write 3 s.
	commandLimit = 30 * time.Second
	// maxOutput is how many bytes of its output are read. A list of all 255 slots has less.
	maxOutput = 64 << 10
	// maxName is the most bytes of a name on a disk. sbd cuts the name of a slot to that, and refuses a longer sender.
	maxName = 63
)

// settingsFiles are those of SUSE and Red Hat, and of Debian.
var settingsFiles = []string{"/etc/sysconfig/sbd", "/etc/default/sbd"}

// Client runs the program.
type Client struct {
	Env platform.Env
	// Program is "" for the sbd of PATH.
	Program string
}

// Disk is what a device says.
type Disk struct {
	Path string
	// Watchdog and MsgWait are the timeouts of its header.
	Watchdog, MsgWait time.Duration
	// Slots has each slot by its name in lower case.
	Slots map[string]Slot
}

// Slot is the place on a disk where a node gets its messages.
type Slot struct {
	Number int
	// Message is the last one, or "clear". Sender is the name that it was sent with.
	Message, Sender string
}

// Delivery returns how long after a message its receiver is certainly gone. "sbd create" takes a msgwait that is
// shorter than the watchdog's timeout, although sbd(8) asks for twice that.
func (d Disk) Delivery() time.Duration { return max(d.MsgWait, 2*d.Watchdog) }

// Configured returns SBD_DEVICE of this machine's settings. It is empty if there are none.
func Configured(files platform.FS) []string {
	for _, name := range settingsFiles {
		settings, _ := shellvars.Read(files, name) // The next one may be there.
		if devices, isSet := settings.Values["SBD_DEVICE"]; isSet {
			return strings.Fields(strings.ReplaceAll(devices, ";", " "))
		}
	}
	return nil
}

// Read returns the disks that can be read. It fails unless they are a majority, because a message needs a majority.
func (c Client) Read(ctx context.Context, devices []string) ([]Disk, error) {
	if len(devices) == 0 {
		return nil, errors.New("no disk is named, neither by devices nor by SBD_DEVICE")
	}
	disks, faults := make([]Disk, len(devices)), make([]error, len(devices))
	var reads sync.WaitGroup
	for i, device := range devices {
		reads.Go(func() { disks[i], faults[i] = c.read(ctx, device) })
	}
	reads.Wait()
	var good []Disk
	for i, d := range disks {
		if faults[i] == nil {
			good = append(good, d)
		}
	}
	if 2*len(good) <= len(devices) {
		return nil, cmp.Or(faults...)
	}
	return good, nil
}

func (c Client) read(ctx context.Context, device string) (Disk, error) {
	d := Disk{Path: device}
	header, err := c.run(ctx, commandLimit, []string{device}, "dump")
	if err != nil {
		return d, err
	}
	for name, to := range map[string]*time.Duration{"watchdog": &d.Watchdog, "msgwait": &d.MsgWait} {
		m := regexp.MustCompile(`(?m)^Timeout \(` + name + `\) *: *(\d{1,6})$`).FindStringSubmatch(header)
		if m == nil {
			return d, fmt.Errorf("the header of %s has no timeout %s", device, name)
		}
		seconds, _ := strconv.Atoi(m[1]) // These are a few digits.
		*to = time.Duration(seconds) * time.Second
	}
	d.Slots, err = c.list(ctx, device)
	return d, err
}

// slotLine matches a line of "sbd list": the number and the name of a slot, its message, and the sender.
var slotLine = regexp.MustCompile(`(?m)^(\d{1,3})\t([^\t\n]+)\t([^\t\n]*)\t?(.*)$`)

// list reads the slots of a device.
func (c Client) list(ctx context.Context, device string) (map[string]Slot, error) {
	text, err := c.run(ctx, commandLimit, []string{device}, "list")
	slots := map[string]Slot{}
	for _, m := range slotLine.FindAllStringSubmatch(text, -1) {
		number, _ := strconv.Atoi(m[1]) // These are a few digits.
		slots[strings.ToLower(m[2])] = Slot{number, m[3], m[4]}
	}
	return slots, err
}

// Slot finds a slot. sbd ignores the case of its name.
func (d Disk) Slot(name string) (Slot, error) {
	slot, has := d.Slots[strings.ToLower(name)]
	switch {
	case len(name) > maxName: // sbd would cut the name, and might then find another node's slot.
		return Slot{}, fmt.Errorf("the slot %s has more than %d characters, so another node could share it: "+
			`give sbd a shorter name with -n in SBD_OPTS, and the device that as its port`, name, maxName)
	case !has:
		return Slot{}, fmt.Errorf("%s has no slot %s: sbd uses the host name, so give the device that as its port",
			d.Path, name)
	}
	return slot, nil
}

// writable returns an error if the kernel has made a device read-only. It cannot know whether the storage refuses
// writes, and a message as a test could replace another node's poison pill.
func (c Client) writable(device string) error {
	target, err := filepath.EvalSymlinks(c.Env.FS.Path(device))
	if err != nil {
		target = device
	}
	// A device whose flag cannot be read counts as writable. That is safe, because Send checks that its pill arrived.
	flag, _ := c.Env.FS.ReadFile(path.Join("/sys/class/block", path.Base(target), "ro"))
	if strings.TrimSpace(string(flag)) == "1" {
		return fmt.Errorf("%s is read-only on this node: attach it for writing, or run blockdev --setrw", device)
	}
	return nil
}

// Reach returns the disks that can be read, or why a message to a slot would fail.
func (c Client) Reach(ctx context.Context, devices []string, slot string) ([]Disk, error) {
	disks, err := c.Read(ctx, devices)
	found := 0
	for _, d := range disks {
		_, fault := d.Slot(slot)
		if fault == nil {
			fault = c.writable(d.Path)
		}
		if fault == nil {
			found++
		}
		err = cmp.Or(err, fault)
	}
	if 2*found > len(devices) {
		return disks, nil
	}
	return nil, err // It is not nil: either Read has failed, or one of the majority that it returned has a fault.
}

// run runs sbd with a command for some devices, and returns its standard output.
func (c Client) run(ctx context.Context, limit time.Duration, devices []string, words ...string) (string, error) {
	program := cmp.Or(c.Program, "sbd")
	args := []string{program}
	for _, device := range devices {
		args = append(args, "-d", device)
	}
	args = append(args, words...)
	out, complaint := platform.Head{Limit: maxOutput}, platform.Head{Limit: 300}
	res, err := c.Env.Runner.Run(ctx,
		platform.Cmd{Path: program, Args: args, Stdout: &out, Stderr: &complaint, Limit: limit})
	switch {
	case err == nil && res.TimedOut:
		err = fmt.Errorf("it did not finish within %g s", limit.Seconds())
	case err == nil && !res.OK():
		err = errors.New(cmp.Or(strings.Join(strings.Fields(complaint.String()), " "), "it has failed"))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", strings.Join(args, " "), err)
	}
	return out.String(), nil
}
