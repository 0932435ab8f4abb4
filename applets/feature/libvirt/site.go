// This file has what is needed to set up fencing through libvirt: the flag of the commands that create or join a
// cluster, the forms of the web console luci, and the search for this machine among the guests. libvirt calls a guest
// a domain, and the plug is the name or UUID by which a fence device refers to it.

package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
)

// maxListed is how many guests an error names. Our choice.
const maxListed = 8

// Agents implements [driver.Driver].
func (Driver) Agents() []driver.Agent {
	return []driver.Agent{{
		Name: AgentName, Options: Options(), Title: "KVM – libvirt", ReplaceKey: replaceKey,
		DeviceForm: []driver.Field{
			{Option: "uri", Label: "libvirt URI", Required: true,
				Help: "Such as qemu+ssh://USER@HOST/system. If the guests migrate, list all hosts, " +
					"separated by commas."},
			{Option: "identity_file", Label: "SSH Private Key File", Help: "Each node needs this file."},
			{Option: "known_hosts", Label: "SSH Known Hosts File", Help: "Each node needs this file."},
		},
		InstanceForm: []driver.Field{
			{Option: "port", Label: "Domain", Required: true, Help: "The name or the UUID of the node's guest."},
		},
		Setup: &driver.Setup{Synopsis: "--libvirt URI", Prepare: prepareAccess, Flags: []driver.Flag{{
			Name: "libvirt", Option: "uri",
			Usage: "the KVM host, as a `URI` like qemu+ssh://USER@HOST/system; if guests migrate, list all hosts, " +
				"separated by commas",
		}}},
	}}
}

// hostsOfDevice returns the hosts that a fence device names.
func hostsOfDevice(device config.FenceOptions) ([]Host, error) {
	values, err := agentproto.FromText(options, device.Input())
	var hosts []Host
	if err == nil {
		hosts, err = Hosts(values)
	}
	if err != nil {
		// The error is worded as a fence agent's output, whose prefix does not fit here.
		return nil, fmt.Errorf("check the fence device: %s", strings.TrimPrefix(err.Error(), "Failed: "))
	}
	return hosts, nil
}

// Identify finds this machine among the guests of the device's hosts. If it finds none, the plug must at least name
// a guest. For the device of another agent it returns the zero Reply, which says nothing.
func (Driver) Identify(ctx context.Context, env platform.Env, device config.FenceOptions) (machineid.Reply, error) {
	if path.Base(device.Get("agent")) != AgentName {
		return machineid.Reply{}, nil
	}
	all, err := listDomains(ctx, env, device)
	if err != nil {
		return machineid.Reply{}, err
	}
	return identify(all, marksOf(env.FS), device.Plug())
}

// identify does that for a list of guests. own has this machine's UUID and MAC addresses, as far as they are known.
func identify(all []domain, own marks, plug string) (machineid.Reply, error) {
	self := own.find(all)
	if self != nil {
		return machineid.Reply{Name: self.Name, UUID: self.UUID}, nil
	}
	var running []string
	for _, d := range all {
		if d.isNamed(plug) {
			// The guest exists, but was not recognized as this machine. Only a different UUID proves that it is not.
			otherMachine := own.uuid != "" && !config.Machine{UUID: own.uuid}.HasUUID(d.UUID)
			return machineid.Reply{Absent: otherMachine}, nil
		}
		if d.active {
			running = append(running, d.Name)
		}
	}
	slices.Sort(running)
	if len(running) > maxListed {
		running = append(running[:maxListed], "...")
	}
	return machineid.Reply{}, fmt.Errorf("libvirt has no guest %s, and none with this machine's UUID or MAC address "+
		"(running: %s): correct the URI, or give the guest with --guest", plug,
		cmp.Or(strings.Join(running, ", "), "none"))
}
