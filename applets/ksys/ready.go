// This file finds out whether a node has what a takeover needs, besides its daemons: room for its state, settings that
// it understands, and the same scripts and settings as the node that asks. A node checks itself, so the one that asks
// runs "longrunmonksys --compare FINGERPRINT" there. That prints one line for each fault.

package ksys

import (
	"context"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/version"
)

// Scripts are the names of the files in ScriptDir that PowerHA runs.
func Scripts() []string { return []string{"longrunmonksys", "startupmonksys", "startksys", "stopksys"} }

// probeFile is written to the state folder, and removed again, to see whether there is room.
const probeFile = "write.test"

// fingerprint returns checksums of what must be alike on all nodes. A script that is missing counts as empty.
func (s *Script) fingerprint() (scripts, settings string) {
	sum := crc32.NewIEEE()
	fmt.Fprintln(sum, version.String())
	for _, name := range Scripts() {
		text, _ := s.Env.FS.ReadFile(path.Join(ScriptDir, name))
		info, err := s.Env.FS.Stat(path.Join(ScriptDir, name))
		fmt.Fprintln(sum, name, err == nil && info.Mode()&0o100 != 0, crc32.ChecksumIEEE(text))
	}
	shared := s.Config
	shared.Node = ""
	return fmt.Sprintf("%08x", sum.Sum32()), fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, shared)))
}

// ownFaults returns what is wrong with the files of this node.
func (s *Script) ownFaults() []string {
	faults := slices.Clone(s.configFaults)
	if err := s.Store.Replace(probeFile, []byte("test\n")); err != nil {
		return append(faults, "cannot write to "+s.Config.StateDir+": "+err.Error())
	}
	s.remove(probeFile)
	return faults
}

// Compare prints the faults of this node, and in what it differs from the node with that fingerprint. It returns the
// exit status, which is 1 if it has printed anything.
func (s *Script) Compare(fingerprint string) int {
	faults := s.ownFaults()
	theirScripts, theirSettings, _ := strings.Cut(fingerprint, ":")
	scripts, settings := s.fingerprint()
	if scripts != theirScripts {
		faults = append(faults, "haobox or the scripts in "+ScriptDir+" differ between the nodes")
	}
	if settings != theirSettings {
		faults = append(faults, "the settings in "+ConfigFile+" differ between the nodes")
	}
	for _, fault := range faults {
		fmt.Fprintln(s.Env.Stdout, fault)
	}
	return min(len(faults), 1)
}

// faultsOf has another node compare itself with this one. An error means that it could not be asked. Whatever is
// printed counts as a fault, such as the complaint of a shell or of an older release, because cl_rsh may lose the
// exit status.
func (s *Script) faultsOf(ctx context.Context, limit time.Duration, host string) ([]string, error) {
	scripts, settings := s.fingerprint()
	monitor := path.Join(ScriptDir, "longrunmonksys")
	o, err := s.Commands.On(host).Run(ctx, limit, monitor, "--compare", scripts+":"+settings)
	faults := strings.FieldsFunc(o.Text(), func(r rune) bool { return r == '\n' })
	if err == nil && o.Code != 0 && len(faults) == 0 {
		err = fmt.Errorf("cl_rsh %s %s: exit status %d", host, monitor, o.Code)
	}
	return faults, err
}

// reportUnready tells the administrator what would hinder a takeover. A node that cannot be asked is PowerHA's to
// report.
func (m *monitor) reportUnready(ctx context.Context) {
	for _, fault := range m.ownFaults() {
		m.crit(m.Node() + ": " + fault)
	}
	states, _ := m.groupStates(ctx)
	for _, g := range states {
		if g.State == "ONLINE" || m.timeLeft() < lookupLimit {
			continue
		}
		faults, err := m.faultsOf(ctx, lookupLimit, g.Node)
		m.logError(err)
		there := m.Commands.On(g.Node)
		manager, _ := there.Run(ctx, m.limit(lookupLimit), "lssrc", "-ls", "clstrmgrES")
		if ClusterManagerState(manager.Stdout) == "ST_INIT" || slices.Contains(ForcedDown(manager.Stdout), g.Node) {
			faults = append(faults, "PowerHA is stopped there")
		}
		if there.domainOffline(ctx, m.limit(lookupLimit)) {
			faults = append(faults, "the peer domain is not online there")
		}
		if there.Daemon(ctx, m.limit(lookupLimit)).State == DaemonDown {
			faults = append(faults, DaemonName+" is inoperative there; run startsrc -s "+DaemonName)
		}
		for _, fault := range faults {
			m.crit(g.Node + " may not be able to take over: " + fault)
		}
	}
}
