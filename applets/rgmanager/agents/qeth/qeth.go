// Package qeth handles IP address takeover on the network cards of IBM Z.
//
// An OSA card or HiperSockets device in layer 3 mode registers each address with the
// hardware, which refuses one that another system still has registered. Takeover lifts
// that for a list of addresses, if it is enabled on both sides. The files are those of
// IBM's "Device Drivers, Features, and Commands", section "Taking over IP addresses".
//
// No test has a real card: see docs/testing.md.
package qeth

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"strings"

	"github.com/haobox/haobox/platform"
)

// Card is a qeth device in layer 3 mode, as one address needs it.
type Card struct {
	// Interface is its name, "encf500", and Bus its ID in the channel subsystem, "0.0.f500".
	Interface, Bus string
	// Address is the address that the card was asked about.
	Address netip.Addr
	// Enabled says that takeover is on. The driver changes that only while the card is offline.
	Enabled bool
	// Listed says that the card's list has the address. Inverted says that this list
	// names the addresses that must not be taken over.
	Listed, Inverted bool
}

// Find returns the card of an interface, or that below a VLAN. It returns nil for all
// other interfaces, and for a card in layer 2 mode, which needs no takeover.
func Find(files platform.FS, n *platform.Network, l *platform.Link, a netip.Addr) (*Card, error) {
	if parent := n.Link(l.Parent); l.Kind == "vlan" && parent != nil {
		l = parent
	}
	c := &Card{Interface: l.Name, Bus: l.Name, Address: a}
	var faults []error // has the error of each read, in order, even if it is nil
	read := func(file string) string {
		text, err := files.ReadFile(file)
		faults = append(faults, err)
		return strings.TrimSpace(string(text))
	}
	// Only a qeth card in layer 3 mode has this file. faults[0] is the error of reading it.
	c.Enabled = read(c.device()+"/ipa_takeover/enable") == "1"
	if errors.Is(faults[0], fs.ErrNotExist) {
		return nil, nil
	}
	c.Inverted = read(c.file("invert")) == "1"
	// Reading the file "add" returns the list.
	for _, entry := range strings.Fields(read(c.file("add"))) {
		if p, err := netip.ParsePrefix(entry); err == nil && p.Contains(a) {
			c.Listed = true
		}
	}
	if device, err := files.Readlink(c.device()); err == nil { // Otherwise the interface's name stands in for Bus.
		c.Bus = path.Base(device)
	}
	for _, err := range faults {
		if err != nil {
			return nil, fmt.Errorf("read how IP address takeover is set on %s: %w", l.Name, err)
		}
	}
	return c, nil
}

func (c *Card) device() string { return "/sys/class/net/" + c.Interface + "/device" }

// file is an attribute of the address's family: "add" is add4 or add6.
func (c *Card) file(name string) string {
	if c.Address.Is4() {
		return c.device() + "/ipa_takeover/" + name + "4"
	}
	return c.device() + "/ipa_takeover/" + name + "6"
}

// Obstacle says why the card cannot take the address over, even after Allow, and what the
// administrator has to do. Both are "" if it can.
func (c *Card) Obstacle() (why, fix string) {
	why = fmt.Sprintf("%v cannot move here while another node still has it registered: "+
		"%s is a qeth card in layer 3 mode, and ",
		c.Address, c.Interface)
	switch {
	case !c.Enabled:
		return why + "its IP address takeover is off",
			"on every node: chzdev --enable --persistent qeth " + c.Bus +
				" layer2=0 ipa_takeover/enable=1, then reboot"
	case c.Inverted && c.Listed:
		return why + "its inverted list excludes the address from takeover",
			"remove the entry that \"qethconf ipa list\" shows: qethconf ipa del RANGE " + c.Interface
	}
	return "", ""
}

// Allow puts the address on the card's list if that makes it one to take over, and reports
// whether it did. It has to come before the address is added to the interface.
func (c *Card) Allow(files platform.FS) (bool, error) {
	entryHelps := c.Enabled && !c.Inverted
	if !entryHelps || c.Listed {
		return false, nil
	}
	f, err := files.OpenFile(c.file("add"), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		// IBM's documents write IPv6 addresses in full.
		_, err = io.WriteString(f, fmt.Sprintf("%s/%d\n", c.Address.StringExpanded(), c.Address.BitLen()))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return false, fmt.Errorf("allow %s to take over %v: %w", c.Interface, c.Address, err)
	}
	return true, nil
}
