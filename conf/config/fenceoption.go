// This file is the one place that says what the options of a fence device mean. A device is defined once, as a
// <fencedevice>. Each <device> in a node's fence method is a "use" of it, and adds options for that node, such as the
// plug.

package config

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxAgentLimit is the most that agent_limit may say.
const MaxAgentLimit = time.Hour

// oldOptionNames are the old names of the options that all fence agents share, with the present ones.
var oldOptionNames = map[string]string{
	"port": "plug", "ipaddr": "ip", "login": "username", "passwd": "password", "passwd_script": "password_script",
	"ca_file": "ssl_ca", "option": "action",
}

// IsZVM reports whether a fence agent, by its name or path, speaks to z/VM.
func IsZVM(agent string) bool { return FenceAgentNamed(agent).Hypervisor == ZVM }

// FenceOptionName returns the present name of an agent's option, such as "plug" for "port". With the agent "", the
// names of all agents count.
func FenceOptionName(agent, name string) string {
	if agent != "" {
		name = cmp.Or(FenceAgentNamed(agent).Synonyms[name], name)
	} else {
		for _, row := range fenceAgentTable {
			name = cmp.Or(row.Synonyms[name], name)
		}
	}
	return cmp.Or(oldOptionNames[name], name)
}

// FenceOptions are options for a fence agent, in the order in which it reads them.
type FenceOptions []Arg

// FenceOptions returns the options of a use of a fence device: its own, and then those of the device, which include
// "agent".
func (c *Config) FenceOptions(d Device) FenceOptions {
	if fd := c.FenceDevice(d.Name); fd != nil {
		return slices.Concat(d.Args, fd.Args)
	}
	return d.Args
}

// Get returns the value that the agent takes for an option under any of its names. If there are several, the last one
// wins. The option "agent" says whose names apply.
func (o FenceOptions) Get(name string) (value string) {
	agent := ""
	for _, a := range o {
		if a.Name == "agent" {
			agent = a.Value
		}
	}
	name = FenceOptionName(agent, name)
	for _, a := range o {
		if FenceOptionName(agent, a.Name) == name {
			value = a.Value
		}
	}
	return value
}

// Input returns the options as an agent reads them.
func (o FenceOptions) Input() (text []byte) {
	for _, a := range o {
		text = append(text, a.Name+"="+a.Value+"\n"...)
	}
	return text
}

// word is Get for an option whose case and surrounding blanks do not matter.
func (o FenceOptions) word(name string) string {
	return strings.ToLower(strings.TrimSpace(o.Get(name)))
}

// Plug returns what the device calls the node, or "".
func (o FenceOptions) Plug() string { return o.Get("plug") }

// Action returns the configured action in lower case, or "" for the agent's default.
func (o FenceOptions) Action() string { return o.word("action") }

// own returns an option that fenced reads itself, and not the agent. Here the first value wins, so the node's <device>
// overrides the <fencedevice>. For the options of the agent it is the other way round.
func (o FenceOptions) own(name string) string {
	if i := slices.IndexFunc(o, func(a Arg) bool { return a.Name == name }); i >= 0 {
		return o[i].Value
	}
	return ""
}

// Verify reports whether fenced asks for the status after the agent has switched the node off.
func (o FenceOptions) Verify() bool { return o.own("verify") == "1" }

// AgentLimit returns after how long fenced ends the agent, or 0 if agent_limit does not say.
func (o FenceOptions) AgentLimit() time.Duration {
	seconds, err := strconv.Atoi(o.own("agent_limit"))
	if err != nil || seconds <= 0 {
		return 0
	}
	return time.Duration(min(seconds, int(MaxAgentLimit/time.Second))) * time.Second
}

// Agent returns the name of the agent behind a use of a fence device, without its folder. It is "" if there is no
// such device.
func (c *Config) Agent(d Device) string {
	if fd := c.FenceDevice(d.Name); fd != nil {
		return path.Base(fd.Agent)
	}
	return ""
}

// Devices returns the devices of all methods of a node, in their order. n may be nil.
func (n *Node) Devices() (all []Device) {
	if n == nil {
		return nil
	}
	for _, m := range n.Methods {
		all = append(all, m.Devices...)
	}
	return all
}

// FencingPostponed reports whether a node has a fence element without a method: its fencing is still to be set up.
func (n *Node) FencingPostponed() bool { return len(n.Methods) == 0 && n.Elem.Child("fence") != nil }
