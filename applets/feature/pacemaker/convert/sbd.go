// This file converts the settings of sbd, which fences a node by a message on a shared disk (a "poison pill") and a
// watchdog. Each setting goes into the report: m.kept says that it works as before, and m.differs how it does not.

package convert

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// sbdOptions are the parameters of fence_sbd and external/sbd that our agent does not have. Each names the value that
// asks for what our agent does anyway (same), and the text to report for any other value (differs).
var sbdOptions = func() map[string]fixedOption {
	const waits = "left out: the agent waits as long as the header of the disk says"
	all := map[string]fixedOption{
		"crashdump": {same: "false", differs: "the node is reset without a crash dump"},
		"method":    {same: "cycle", differs: "the node is reset; for a power-off, give the device action=\"off\""},
	}
	for _, name := range append([]string{"timeout_bypass", "power_timeout"}, actionTimeouts...) {
		all[name] = fixedOption{differs: waits}
	}
	return all
}()

// sbdDevice writes a device that sends poison pills. Both agents of Pacemaker become ours, because external/sbd needs
// Pacemaker, and the distribution's fence_sbd takes the last message in a slot for the state of the node.
func (m *importer) sbdDevice(device *xmldoc.Element, r *cib.Resource) {
	device.Set("agent", config.AgentSBD)
	m.differs(r.Elem, "sbd keeps running, but without Pacemaker it resets a node that loses most of its sbd disks, "+
		"even one with quorum; "+
		"see /usr/share/doc/haobox/guides/pacemaker.md")
	for _, v := range r.Params.Effective() {
		option, fixed := sbdOptions[v.Name]
		switch {
		case v.Name == "devices" || v.Name == "sbd_device":
			device.Set("devices", strings.Join(config.SBDDevices(v.Value), ","))
		case fixed:
			m.reportFixed(option, v)
		case slices.Contains([]string{"delay", "port", "plug", "sbd_path"}, v.Name):
			device.Set(v.Name, v.Value)
		case !m.pacemakersOption(v): // It reports those that Pacemaker reads itself, such as pcmk_delay_max.
			m.differs(v.Elem, "left out: the agent of haobox has no such parameter")
		}
	}
}

// reportHaveWatchdog notes what becomes of the property that says that sbd is in use.
func (m *importer) reportHaveWatchdog(v cib.Value) {
	if m.WatchdogOnly() { // sbd is running, but no fence device uses a disk of it.
		m.differs(v.Elem, "sbd without a disk needs Pacemaker, and must be switched off: "+
			"see /usr/share/doc/haobox/guides/pacemaker.md")
	} else {
		m.kept(v.Elem)
	}
}

// reportWatchdogTimeout notes what becomes of the time after which Pacemaker takes a lost node to be off.
func (m *importer) reportWatchdogTimeout(v cib.Value) {
	if cib.Score(v.Value) == 0 { // The feature is off.
		m.kept(v.Elem)
	} else {
		m.differs(v.Elem, "left out: a node is never assumed to be off just because its watchdog timeout has passed")
	}
}
