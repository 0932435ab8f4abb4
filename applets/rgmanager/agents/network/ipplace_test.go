package network

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// interfaces are those of wireWith; each has its place in this list as its index.
var interfaces = []string{"", "lo", "e0", "e1", "down", "dark", "vlan"}

// wireWith makes a network with addresses such as "e0=10.0.0.5/8".
func wireWith(addresses string) *agentstest.Network {
	w := &agentstest.Network{}
	for i, name := range interfaces[1:] {
		l := platform.Link{
			Index: i + 1, Name: name, Up: name != "down", Carrier: name != "dark", Loopback: name == "lo",
		}
		if name == "vlan" {
			l.Kind, l.Parent = "vlan", slices.Index(interfaces, "e0")
		}
		w.Current.Links = append(w.Current.Links, l)
	}
	w.Set(addresses)
	return w
}

func ipAgentOn(w *agentstest.Network) *agents.Agent {
	return IP(func() (agents.Net, error) { return w, nil }, nil)
}

// TestIP_Interface: where a start puts an address. A check before it finds nothing, and a
// stop leaves what was there.
func TestIP_Interface(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, has, params, want string }{
		{"the longest prefix", "e0=10.0.0.5/8 e1=10.1.2.5/24", "address=10.1.2.9", "e1=10.1.2.9/24"},
		{"the longest prefix of one interface", "e0=10.0.0.5/8 e0=10.1.2.5/24 e0=10.1.0.5/16", "address=10.1.2.9",
			"e0=10.1.2.9/24"},
		{"IPv6", "e0=2001:db8::5/48 e1=2001:db8::6/64", "address=2001:db8::9", "e1=2001:db8::9/64"},
		{"a stated prefix length", "e0=10.0.0.5/8 e1=10.1.2.5/24", "address=10.1.2.9/8", "e0=10.1.2.9/8"},
		{"a host prefix", "e0=10.0.0.5/8 e1=10.1.2.5/24", "address=10.1.2.9/32", "e1=10.1.2.9/32"},
		{"a host prefix of IPv6", "e1=2001:db8::6/64", "address=2001:db8::9/128", "e1=2001:db8::9/128"},
		{"a host prefix outside all networks", "e1=10.1.2.5/24", "address=10.1.3.9/32", ""},
		{"another prefix length", "e1=10.1.2.5/24", "address=10.1.2.9/28", ""},
		{"a named interface", "e0=10.0.0.5/8 e1=10.1.2.5/24", "address=10.1.2.9 prefer_interface=e0", "e0=10.1.2.9/8"},
		{"the first that works", "down=10.1.2.4/24 dark=10.1.2.5/24 e1=10.1.2.6/24 e0=10.1.2.7/24", "address=10.1.2.9",
			"e1=10.1.2.9/24"},
		{"no wider network for one that is down", "e0=10.0.0.5/8 down=10.1.2.5/24", "address=10.1.2.9", ""},
		{"no wider network for one without a link", "e0=10.0.0.5/8 dark=10.1.2.5/24", "address=10.1.2.9", ""},
		{"lo has it for a load balancer", "lo=10.1.2.9/32 e0=10.1.2.5/24", "address=10.1.2.9", "e0=10.1.2.9/24"},
		{"lo has it with its network", "lo=10.1.2.9/24 lo=10.1.2.8/24 e0=10.1.2.5/24", "address=10.1.2.9/24",
			"e0=10.1.2.9/24"},
		{"lo has it, and there is no network", "lo=10.1.2.9/24", "address=10.1.2.9/24", ""},
		{"another interface has it", "e1=10.1.2.9/24 e0=10.1.2.5/24", "address=10.1.2.9/24", "e0=10.1.2.9/24"},
		{"another interface has it, and there is no network", "e1=10.1.2.9/32", "address=10.1.2.9", ""},
		{"a wider network than the stated one has it", "e1=10.0.0.5/8 e1=10.1.2.9/8 e0=10.1.2.5/24",
			"address=10.1.2.9/24", "e0=10.1.2.9/24"},
		{"another VRF has it", "e1=10.1.2.5/24 e1=10.1.2.9/24 e0=10.1.2.5/24", "address=10.1.2.9 prefer_interface=e0",
			"e0=10.1.2.9/24"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env, w := platformtest.NewEnv(t), wireWith(tc.has)
			step := func(action string, status int, want string) {
				t.Helper()
				if got := agentstest.Do(t, env, ipAgentOn(w), agents.RGManager, action, 0,
					strings.Fields(tc.params)...); got != status || w.String() != want {
					t.Fatalf("%s: status %d with %s, want %d with %s\n%s", action, got, w, status, want, env.Stdout)
				}
			}
			step("status", agents.NotRunning, tc.has)
			if tc.want == "" {
				step("start", agents.Generic, tc.has)
			} else {
				step("start", agents.OK, tc.has+" "+tc.want)
				step("start", agents.OK, tc.has+" "+tc.want)
				step("status", agents.OK, tc.has+" "+tc.want)
			}
			step("stop", agents.OK, tc.has)
		})
	}
}

// TestIP_StopAfterChanges: a stop finds the address, whatever has become of the networks.
func TestIP_StopAfterChanges(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		// started is the network in which this release has started it, or "".
		started, has, left string
	}{
		{"its interface is down", "", "down=10.1.2.5/24 down=10.1.2.9/24 e0=10.1.2.6/24",
			"down=10.1.2.5/24 e0=10.1.2.6/24"},
		{"its interface has lost its own address", "", "e0=10.1.2.9/24", ""},
		{"it is there more than once", "", "e0=10.1.2.5/24 e0=10.1.2.9/24 e0=10.1.2.9/32", "e0=10.1.2.5/24"},
		{"the network has gone to another interface", "e0=10.1.2.5/24", "e0=10.1.2.9/24 e1=10.1.2.5/24",
			"e1=10.1.2.5/24"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env, w := platformtest.NewEnv(t), wireWith(tc.started)
			if tc.started != "" && agentstest.Do(t, env, ipAgentOn(w), agents.RGManager, "start", 0,
				"address=10.1.2.9") != agents.OK {
				t.Fatalf("no start:\n%s", env.Stdout)
			}
			w.Set(tc.has)
			if got := agentstest.Do(t, env, ipAgentOn(w), agents.RGManager, "stop", 0,
				"address=10.1.2.9"); got != agents.OK || w.String() != tc.left {
				t.Errorf("status %d with %s, want %s\n%s", got, w, tc.left, env.Stdout)
			}
		})
	}
}

// TestIP_OneAddressInTwoVRFs: each resource has its own entry, although both write the same note.
func TestIP_OneAddressInTwoVRFs(t *testing.T) {
	t.Parallel()
	const own = "e0=10.1.2.5/24 e1=10.1.2.5/24"
	env, w := platformtest.NewEnv(t), wireWith(own)
	for _, step := range [][3]string{
		{"start", "e0", " e0=10.1.2.9/24"}, {"start", "e1", " e0=10.1.2.9/24 e1=10.1.2.9/24"},
		{"stop", "e0", " e1=10.1.2.9/24"},
	} {
		got := agentstest.Do(t, env, ipAgentOn(w), agents.OCF, step[0], 0, "address=10.1.2.9",
			"prefer_interface="+step[1])
		if got != agents.OK || w.String() != own+step[2] {
			t.Fatalf("%s on %s: status %d with %s, want %s", step[0], step[1], got, w, own+step[2])
		}
	}
}

// cardWire has a qeth card as e0, and notes its list when an address is added.
type cardWire struct {
	*agentstest.Network
	file, atAdd string
}

func (w *cardWire) Add(link int, p netip.Prefix) error {
	text, _ := os.ReadFile(w.file) // a card in layer 2 mode has none
	w.atAdd = string(text)
	return w.Network.Add(link, p)
}

// TestIP_QethTakeover: the address is on the card's list before it is added. The files are
// those of IBM's documents; there is no real card.
func TestIP_QethTakeover(t *testing.T) {
	t.Parallel()
	const v6 = "2001:0db8:0000:0000:0000:0000:0000:0009/128\n"
	for _, tc := range []struct{ name, address, enable, invert, list, want, log string }{
		{"it is put on the list", "10.1.2.9", "1", "0", "10.9.0.0/16\n", "10.9.0.0/16\n10.1.2.9/32\n",
			"Allowed e0 to take over 10.1.2.9"},
		{"on a VLAN", "10.1.3.9", "1", "0", "", "10.1.3.9/32\n", "<info> Allowed e0"},
		{"IPv6", "2001:db8::9", "1", "0", "", v6, "<info> Allowed e0"},
		{"IPv6 that is listed", "2001:db8::9", "1", "0", v6, v6, ""},
		{"its range is listed", "10.1.2.9", "1", "0", "10.1.2.0/24\n", "10.1.2.0/24\n", ""},
		{"an inverted list", "10.1.2.9", "1", "1", "", "", ""},
		{"an inverted list that has it", "10.1.2.9", "1", "1", "10.1.2.0/24\n", "10.1.2.0/24\n",
			"excludes the address"},
		{"takeover is off", "10.1.2.9", "0", "0", "", "",
			"chzdev --enable --persistent qeth 0.0.f500 layer2=0 ipa_takeover/enable=1"},
		{"layer 2", "10.1.2.9", "", "", "", "", ""},
		{"another card", "10.1.4.9", "1", "0", "", "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			const card = "sys/devices/qeth/0.0.f500"
			env, family := platformtest.NewEnv(t), "4"
			if strings.Contains(tc.address, ":") {
				family = "6"
			}
			agentstest.Write(t, env, card+"/if_name", "e0\n")
			agentstest.Write(t, env, "sys/class/net/e0/mtu", "1492\n")
			if err := os.Symlink("../../../devices/qeth/0.0.f500",
				filepath.Join(env.Root, "sys/class/net/e0/device")); err != nil {
				t.Fatal(err)
			}
			if tc.enable != "" {
				agentstest.Write(t, env, card+"/ipa_takeover/enable", tc.enable+"\n")
				agentstest.Write(t, env, card+"/ipa_takeover/invert"+family, tc.invert+"\n")
				agentstest.Write(t, env, card+"/ipa_takeover/add"+family, tc.list)
			}
			w := &cardWire{Network: wireWith("e0=10.1.2.5/24 e0=2001:db8::5/64 vlan=10.1.3.5/24 e1=10.1.4.5/24"),
				file: filepath.Join(env.Root, card, "ipa_takeover/add"+family)}
			status := agentstest.Do(t, env, IP(func() (agents.Net, error) { return w, nil }, nil), agents.RGManager,
				"start", 0,
				"address="+tc.address)
			log := env.Stdout.String()
			quiet := !strings.Contains(log, "Allowed") && !strings.Contains(log, "<warning>")
			if status != agents.OK || w.atAdd != tc.want || !strings.Contains(log, tc.log) || quiet != (tc.log == "") {
				t.Errorf("status %d with the list %q, want %q and %q in:\n%s", status, w.atAdd, tc.want, tc.log, log)
			}
		})
	}
}
