// This file adds and removes what belongs to a quorum disk.

package edit

import (
	"slices"
	"strconv"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// freeDiskName returns a name for the device or the method of fence_qdisk that no child of parent has.
func freeDiskName(parent *xmldoc.Element) string {
	const base = "qdisk"
	name := base
	hasName := func(e *xmldoc.Element) bool { return e.Get("name") == name }
	for n := 2; slices.ContainsFunc(parent.Elements(), hasName); n++ {
		name = base + strconv.Itoa(n)
	}
	return name
}

// AddDiskFencing makes fence_qdisk the last method of each node that lacks it, and returns the names of those nodes.
func AddDiskFencing(doc *xmldoc.Document) (nodes []string) {
	conf, devices := config.Decode(doc), doc.Root.Ensure("fencedevices")
	device := freeDiskName(devices)
	if i := slices.IndexFunc(conf.FenceDevices, config.FenceDevice.IsQdisk); i >= 0 {
		device = conf.FenceDevices[i].Name
	} else {
		devices.Add("fencedevice", "name", device, "agent", config.AgentQdisk)
	}
	for _, n := range conf.Nodes {
		if !slices.ContainsFunc(n.Methods, conf.RunsQdisk) {
			fence := n.Elem.Ensure("fence")
			fence.Add("method", "name", freeDiskName(fence)).Add("device", "name", device)
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// RemoveDiskFencing takes fence_qdisk from some nodes, and removes its device if no node uses it then. Each method
// goes as a whole, because its other devices may prove nothing by themselves.
func RemoveDiskFencing(doc *xmldoc.Document, nodes []string) {
	conf := config.Decode(doc)
	for _, n := range conf.Nodes {
		for _, m := range n.Methods {
			if slices.Contains(nodes, n.Name) && conf.RunsQdisk(m) {
				m.Elem.Parent.Remove(m.Elem)
			}
		}
	}
	conf = config.Decode(doc)
	for _, d := range conf.FenceDevices {
		if d.IsQdisk() && usersOf(conf, d.Name) == nil {
			d.Elem.Parent.Remove(d.Elem)
		}
	}
}

// RemoveQuorumDevice removes the quorum disk with its fence methods, or the quorum device on the network, and makes
// the votes fit.
func RemoveQuorumDevice(doc *xmldoc.Document) {
	for _, n := range config.Decode(doc).Nodes {
		RemoveDiskFencing(doc, []string{n.Name})
	}
	for _, e := range append(doc.Root.ChildrenNamed("quorumd"), doc.Root.ChildrenNamed("qdevice")...) {
		doc.Root.Remove(e)
	}
	FitVotes(doc)
}
