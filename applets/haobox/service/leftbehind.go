package service

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// leftBehind returns notes for the user who removes this service. Its data stays on the shared storage,
// and its systemd units stay stopped, but are no longer guarded.
func (d Definition) leftBehind() (lines []string) {
	mountFirst := ""
	for _, use := range d.Uses(dataTypes()...) {
		e := d.Resolve(use) // use may be a mere reference to a shared resource.
		// Storage that another service uses stays with the cluster, and a tmpfs keeps no data.
		if d.otherUser(use) == "" && e.Get("fstype") != "tmpfs" {
			lines = append(lines, storageLeftBehind(e))
			mountFirst = "first mount the data or copy it back, then "
		}
	}
	// A claim is something that only the cluster may start.
	const allNodes = ""
	for _, c := range rivals.Claims(config.Decode(d.doc).Set(resource.Builtin()), allNodes) {
		onlyThisService := slices.Equal(c.Services, []string{d.ID()})
		if c.Units != nil && onlyThisService {
			lines = append(lines, fmt.Sprintf("%s can start on any node again, and a boot starts it where it is "+
				`enabled; to run it, %suse "systemctl start" on one node, and "systemctl disable" on the others`,
				strings.Join(c.Units, " or "), mountFirst))
		}
	}
	return lines
}

// dataTypes returns the resource types that have data of their own: volume groups and file systems.
func dataTypes() (types []string) {
	for _, traits := range resource.AllTraits() {
		if traits.SharedDisk || traits.FileSystem {
			types = append(types, traits.Type)
		}
	}
	return types
}

// storageLeftBehind says where the data of a volume group or a file system is after its service has stopped.
func storageLeftBehind(e *xmldoc.Element) string {
	source, unmounted := e.Get("device"), true
	switch e.Name {
	case "lvm":
		return "the volume group " + e.Get("vg_name") + " stays inactive; lvm.sh(8) says how to take it back"
	case "fs":
		if subdir := e.Get("subdir"); subdir != "" {
			source += " (in .haobox-dirs/" + subdir + ")"
		}
	case "netfs":
		source, unmounted = e.Get("host")+":"+e.Get("export"), !resource.IsYes(e.Get("no_unmount"))
	case "clusterfs":
		unmounted = resource.IsYes(e.Get("force_unmount"))
	}
	if !unmounted {
		return fmt.Sprintf("the data stays on %s, which the cluster does not unmount from %s",
			source, e.Get("mountpoint"))
	}
	return fmt.Sprintf("the data stays on %s, which is no longer mounted; "+
		"any files that you now see in %s are older ones from the node's own disk", source, e.Get("mountpoint"))
}
