//go:build linux

// This file decides what happens to an application's files when a change mounts a shared disk over their folder. The
// mount would hide them, so they are copied to the disk, or the user is warned, or the change is refused.
//
// Each node has sent a Report about its own folder. The "source" is the node whose files are the real data; the user
// can name it with --data-from. An "abandoned" copy is one that an earlier, failed change has left on the disk. A
// wrong guess would start the service with the wrong data, so the change is refused when in doubt.

package appdata

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform/filetree"
)

// sizeNoise is a difference in size, in bytes, that says nothing about which node has the real data. Our choice.
const sizeNoise = 1 << 20

// facts are what the nodes have said about a service.
type facts struct {
	service
	// choice is what the user has said with --data-from: a node, "disk" (FromDisk), or nothing.
	choice confchange.DataChoice
	// local is the node that leads the change.
	local   string
	reports []Report
	// absent are the nodes that are not members.
	absent []string
	// doubt says why some node may be using the disks unseen. It is nil if none can.
	doubt error
}

// plan is what a change does about the data of a service.
type plan struct {
	// node is where the application was running, and where its files are copied from. It may be "".
	node   string
	copies []CopyRequest
	// offers describe the copies that need the user's consent.
	offers             []string
	problems, warnings []string
}

// inspector asks a node what is on the disk of a mount.
type inspector func(node string, m Mount) (Disk, error)

// planner makes a plan.
type planner struct {
	facts
	plan
	inspect inspector
	// source is the node whose files count. unsure says why that is only a guess, and is nil if it is certain.
	source Report
	unsure error
	// disks has what examineDisk has found, by Mount.Dir.
	disks map[string]Disk
}

// decide returns the plan for a service. It calls inspect only for a disk that no node can be using.
func (f facts) decide(inspect inspector) plan {
	p := planner{facts: f, inspect: inspect, disks: map[string]Disk{}}
	p.source, p.unsure = f.chooseSource()
	if err := f.checkSynonyms(); err != nil {
		return plan{problems: []string{err.Error()}}
	}
	for _, m := range f.Mounts {
		p.warnOfLink(m)
		err := p.decideLayout(m)
		if err == nil {
			err = p.decideMount(m)
		}
		if err != nil && !slices.Contains(p.problems, err.Error()) { // Directories of one disk may have the same.
			p.problems = append(p.problems, err.Error())
		}
	}
	if p.source.Running || p.copies != nil {
		p.node = p.source.Node
	}
	p.warnings = append(p.warnings, f.serverWarnings(p.source)...)
	return p.plan
}

// named reports whether the user has named the node whose files count.
func (f facts) named() bool { return f.choice.From != "" && f.choice.From != confchange.FromDisk }

func (f facts) where(test func(Report) bool) []Report {
	return slices.DeleteFunc(slices.Clone(f.reports), func(r Report) bool { return !test(r) })
}

func names(reports []Report) string {
	var all []string
	for _, r := range reports {
		all = append(all, r.Node)
	}
	return phrase.Names(all)
}

// total sums up all folders of a node.
func (f facts) total(r Report) (sum filetree.Summary) {
	for _, m := range f.Mounts {
		s := r.Folders[m.Dir]
		sum.Files += s.Files
		sum.Bytes += s.Bytes
		sum.Digest += s.Digest // Digests are texts, and are only compared.
		if s.Changed.After(sum.Changed) {
			sum.Changed = s.Changed
		}
	}
	return sum
}

// guessSource chooses among the nodes that may run the service. It prefers the one that the user has named, then one
// that runs the application, and then one with files. Among equals it takes the local node. arbitrary says that it had
// to pick one of several other nodes, or has found none.
func (f facts) guessSource() (source Report, arbitrary bool) {
	for _, fits := range []func(Report) bool{
		func(r Report) bool { return r.Node == f.choice.From },
		func(r Report) bool { return r.Running },
		func(r Report) bool { return f.total(r).Files > 0 },
		func(Report) bool { return true },
	} {
		found := f.where(func(r Report) bool { return fits(r) && slices.Contains(f.nodes, r.Node) })
		if i := slices.IndexFunc(found, func(r Report) bool { return r.Node == f.local }); i >= 0 {
			return found[i], false
		}
		if len(found) > 0 {
			return found[0], len(found) > 1
		}
	}
	return Report{}, true
}

// chooseSource returns the node whose files count. With an error, it is not safe to copy from there.
func (f facts) chooseSource() (Report, error) {
	source, arbitrary := f.guessSource()
	if f.named() && source.Node != f.choice.From {
		return source, fmt.Errorf("%s is not an online node that may run %s", f.choice.From, f.name)
	}
	if f.named() {
		return source, nil
	}
	for _, other := range f.reports {
		theirs := f.total(other)
		if theirs.Files == 0 || theirs.Digest == f.total(source).Digest {
			continue
		}
		if arbitrary || f.mayHaveRealData(other, source) {
			return source, fmt.Errorf("%s has %s, and %s has %s",
				source.Node, describe(f.total(source)), other.Node, describe(theirs))
		}
	}
	return source, nil
}

// mayHaveRealData reports whether the files of another node speak against the source. Debian starts a server on every
// node that installs it, so the command may have been typed on a node that has only an empty database.
func (f facts) mayHaveRealData(other, source Report) bool {
	ours, theirs := f.total(source), f.total(other)
	exceeds := func(a, b filetree.Summary) bool { return a.Files > b.Files && a.Bytes > b.Bytes }
	onlySourceRuns := source.Running && !other.Running
	muchLarger := theirs.Bytes > 2*ours.Bytes+sizeNoise // More than twice the size outweighs all other signs.
	switch {
	case muchLarger:
		return true
	case onlySourceRuns && source.Node == f.local:
		// The user is on the node with the running server. That may have fewer files than the other node, because some
		// servers write their first file when they stop.
		return false
	case onlySourceRuns && theirs.Changed.After(ours.Changed):
		return !exceeds(ours, theirs) // The user may have stopped the real server for this command.
	}
	return exceeds(theirs, ours)
}

func describe(s filetree.Summary) string {
	if s.Files == 0 {
		return "no files"
	}
	return fmt.Sprintf("%s (%s, last changed %s)", phrase.Count(s.Files, "file"), size(s.Bytes),
		s.Changed.UTC().Format("2006-01-02 15:04:05 MST"))
}

func size(bytes uint64) string {
	if bytes < 10<<20 { // Below 10 MiB, whole MiB would be too coarse.
		return fmt.Sprint(bytes>>10, " KiB")
	}
	return fmt.Sprint(bytes>>20, " MiB")
}

// holders returns the nodes that have files in the folder of a mount.
func (f facts) holders(m Mount) []Report {
	return f.where(func(r Report) bool { return r.Folders[m.Dir].Files > 0 })
}

// hasData reports whether a folder has files that count as data. Those that are identical on all nodes do not, unless
// the user says so: they come from a package or from configuration management.
func (f facts) hasData(m Mount) bool {
	holders := f.holders(m)
	if len(holders) == 0 {
		return false
	}
	if f.named() || len(f.reports) == 1 {
		return true
	}
	return slices.ContainsFunc(f.reports, func(r Report) bool {
		return r.Folders[m.Dir].Digest != holders[0].Folders[m.Dir].Digest
	})
}

// obstacle returns why a node must not mount a disk now, or nil.
func (f facts) obstacle(m Mount, node string) error {
	users := f.where(func(r Report) bool {
		activeElsewhere := r.Folders[m.Dir].GroupActive && r.Node != node
		return r.Folders[m.Dir].DiskInUse || activeElsewhere
	})
	switch {
	case m.Managed && !m.Extends:
		return errors.New("the cluster already manages it; to copy files to it, remove its service and add that again")
	case m.Type == "clusterfs", m.Params["fstype"] == "tmpfs":
		return errors.New("that is not supported for this type of file system")
	case len(users) > 0:
		return fmt.Errorf("it is in use on %s", names(users))
	}
	return f.unseen(m, node)
}

// unseen returns why a node that has not answered speaks against a copy, or nil.
func (f facts) unseen(m Mount, node string) error {
	// The cluster has kept an absent node away from a disk that it manages, and without a copy no files count.
	harmless := m.Extends && f.choice.From == confchange.FromDisk
	if f.absent != nil && !f.named() && !harmless {
		return fmt.Errorf("%s is offline, and may have it mounted or have newer files; "+
			"if you know that it does not, add --data-from %s", phrase.Names(f.absent), node)
	}
	return f.doubt
}

// examineDisk has the source look into a disk, unless some node may be using that. If the service itself has the disk
// mounted, its node does.
func (p *planner) examineDisk(m Mount) (disk Disk, err error) {
	if disk, known := p.disks[m.Dir]; known {
		return disk, nil
	}
	node := p.source.Node
	err = p.obstacle(m, node)
	if users := p.where(func(r Report) bool { return r.Folders[m.Dir].DiskInUse }); m.Extends && len(users) == 1 {
		node, m.Live, err = users[0].Node, true, p.unseen(m, node)
	}
	if err == nil {
		disk, err = p.inspect(node, m)
	}
	if err == nil {
		p.disks[m.Dir] = disk
	}
	return disk, err
}

func (p *planner) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// warnOfLink warns if a mount point is a symbolic link that other nodes lack. systemd creates such a link for a unit
// with DynamicUser= at its first start, and fails if it finds a mount there.
func (p *planner) warnOfLink(m Mount) {
	target := p.source.Folders[m.Dir].Target
	others := p.where(func(r Report) bool { return r.Folders[m.Dir].Target != target })
	if target != "" && len(others) > 0 {
		p.warnf("%s leads to %s on %s, but not on %s; if the service fails there, mount the disk on %[2]s instead",
			m.Dir, target, p.source.Node, names(others))
	}
}

// warnOfHiding adds a warning that a mount hides files which are not copied.
func (p *planner) warnOfHiding(m Mount, why string) {
	if holders := p.holders(m); len(holders) > 0 {
		p.warnf("%s hides the files in %s on %s while it is mounted; they are not copied, because %s",
			m.Source(), m.Dir, names(holders), why)
	} else if p.source.Running {
		p.warnf("%s hides anything that the server on %s writes to %s when it stops", m.Source(), p.source.Node, m.Dir)
	}
}

// identical is a reason for warnOfHiding.
const identical = "they are identical on all nodes, like a package's default files"

// decideMount adds a mount to the plan. Its error refuses the change.
func (p *planner) decideMount(m Mount) error {
	folder := p.source.Folders[m.Dir]
	switch {
	case m.Replaces != "":
		return p.decideReplacement(m)
	case p.choice.From == confchange.FromDisk:
		p.warnOfHiding(m, "you chose the data on the disk")
		return nil
	case p.named() && p.unsure != nil:
		return fmt.Errorf("cannot copy %s: %w; name another node with --data-from", m.Dir, p.unsure)
	// There is nothing to copy. If a server is running, that means that its folder is missing.
	case !p.hasData(m) && !folder.worthCopying(p.source.Running):
		if p.source.Running && m.Params[resource.AttrSubdir] != "" { // A typo must cost no outage.
			return fmt.Errorf("%s does not exist on %s, where the server is running; correct --fs, or create that "+
				"directory there first", m.Dir, p.source.Node)
		}
		if p.source.Running {
			p.warnf("%s does not exist on %s, so the server that is running there keeps its data elsewhere; "+
				"check the mount point", m.Dir, p.source.Node)
		}
		return nil
	}
	disk, err := p.examineDisk(m)
	switch {
	case err != nil:
		return p.decideUnknownDisk(m, err)
	case disk.Entries == 0:
		return p.addCopy(CopyRequest{Mount: m}, disk.Room)
	case folder.Files > 0 && p.hasAbandoned(m, disk.Digest):
		// The disk has exactly our abandoned copy, so deleting that loses nothing.
		return p.addCopy(CopyRequest{Mount: m, Discard: disk.Digest}, disk.Room+disk.Bytes)
	case folder.Files > 0 && p.hasAbandoned(m, usedMark+disk.Digest):
		// usedMark says that the service has written to our abandoned copy, so that is moved aside and kept.
		return p.addCopy(CopyRequest{Mount: m, SetAside: true}, disk.Room)
	}
	return p.decideUsedDisk(m, disk)
}

// decideUnknownDisk is decideMount for a disk that cannot be examined.
func (p *planner) decideUnknownDisk(m Mount, why error) error {
	// A running server that has no files yet may write them when it stops.
	maySaveLater := p.source.Running && len(p.holders(m)) == 0
	if p.hasData(m) || maySaveLater {
		return fmt.Errorf("%s would hide the data in %s, and cannot be examined: %w; "+
			"to use the disk as it is, add --data-from disk", m.Source(), m.Dir, why)
	}
	p.warnOfHiding(m, identical)
	return nil
}

// hasAbandoned reports whether some node remembers an abandoned copy by this record: the digest of the copy, perhaps
// after usedMark.
func (f facts) hasAbandoned(m Mount, record string) bool {
	return slices.ContainsFunc(f.reports, func(r Report) bool { return r.Folders[m.Dir].Abandoned == record })
}

// decideUsedDisk is decideMount for a disk that has data.
func (p *planner) decideUsedDisk(m Mount, disk Disk) error {
	folder := p.source.Folders[m.Dir]
	switch {
	case p.named() && folder.Files > 0:
		return p.addCopy(CopyRequest{Mount: m, SetAside: true}, disk.Room)
	case p.named():
		p.warnOfHiding(m, p.source.Node+" has none")
	case !p.hasData(m):
		p.warnOfHiding(m, identical)
	case folder.Digest == disk.Digest && p.unsure == nil:
		p.warnOfHiding(m, "the disk already has those of "+p.source.Node)
	default:
		var found []string
		for _, r := range p.holders(m) {
			found = append(found, r.Node+" has "+describe(r.Folders[m.Dir].Summary))
		}
		return fmt.Errorf("both %s and %s have data: the disk has %s, %s; add --data-from disk to use the disk "+
			"as it is, or --data-from NODE to copy that node's files to it; neither deletes anything",
			m.Source(), m.Dir, describe(disk.Summary), strings.Join(found, ", "))
	}
	return nil
}

// decideReplacement is decideMount for a disk that takes the place of another one.
func (p *planner) decideReplacement(m Mount) error {
	if p.choice.From != confchange.FromDisk {
		if disk, err := p.examineDisk(m); err == nil && disk.Entries == 0 {
			return fmt.Errorf("%s is empty, and the data in %s would stay on %s; stop the service and copy the data, "+
				"or add --data-from disk to start without it", m.Source(), m.Dir, m.Replaces)
		}
	}
	p.warnf("%s replaces %s at %s; no files are copied", m.Source(), m.Replaces, m.Dir)
	return nil
}

// addCopy adds a copy to the plan, unless it is bound to fail. room is how many bytes the disk can take.
func (p *planner) addCopy(r CopyRequest, room uint64) error {
	folder, from := p.source.Folders[r.Dir], r.Dir+" on "+p.source.Node
	cannotAsk := p.choice.Consent == confchange.CannotAsk && !p.named()
	// Only the application is stopped for the copy. If it is not running, a writer is some other process, and goes on.
	unstoppable := p.isNew && !p.source.Running
	room -= min(room, p.reserved(r.Mount))
	switch {
	case p.unsure != nil:
		return fmt.Errorf("cannot tell which node has the real data in %s: %w; name it with --data-from NODE",
			r.Dir, p.unsure)
	case cannotAsk && p.hasData(r.Mount):
		return fmt.Errorf("%s is empty, and would hide the files in %s; make the change with "+
			`"haobox config apply --data-from %s FILE" to copy them, or with --data-from disk to start without them`,
			r.Source(), from, p.source.Node)
	case cannotAsk && folder.Files > 0:
		p.warnOfHiding(r.Mount, identical)
		return nil
	case !folder.Exists:
		p.warnOfHiding(r.Mount, p.source.Node+" has none")
		return nil
	case folder.Bytes > room:
		return fmt.Errorf("%s needs %s, but %s has room for only %s; use a larger disk",
			from, size(folder.Bytes), r.Source(), size(room))
	case folder.Writer != "" && unstoppable:
		return fmt.Errorf("cannot copy %s while %s is writing there; stop it, or name its unit with --unit",
			from, folder.Writer)
	}
	r.Units = p.Units
	p.copies = append(p.copies, r)
	others := p.where(func(x Report) bool {
		mayHaveData := x.Running || x.Folders[r.Dir].Files > 0
		return mayHaveData && x.Node != p.source.Node
	})
	if len(others) > 0 && folder.Files == 0 {
		p.warnf("the data of %s counts; whatever %s has in %s stays there, and is not used",
			p.source.Node, names(others), r.Dir)
	}
	if folder.Files > 0 {
		// The offer names no sizes or counts: a running server changes them, and the user would then be asked again.
		offer := fmt.Sprintf("stop the server, and copy %s to %s", from, r.Source())
		if len(others) > 0 {
			offer += "; the files on " + names(others) + " are not used"
		}
		p.offers = append(p.offers, offer)
	}
	return nil
}

// missesAddress reports whether a server listens, but only on loopback addresses. It is false for a server that is
// bound to the address of its node, because that may also bind the address of the service once it exists.
func (s service) missesAddress(r Report) bool {
	if len(s.addresses) == 0 || len(r.Listeners) == 0 {
		return false
	}
	return !slices.ContainsFunc(r.Listeners, func(listener string) bool {
		at, _ := netip.ParseAddrPort(listener) // The node has formatted it.
		return !at.Addr().IsLoopback()
	})
}

// serverWarnings says which of the sockets and folders of the server on a node do not move with its service.
func (s service) serverWarnings(r Report) (lines []string) {
	if s.missesAddress(r) {
		lines = append(lines, fmt.Sprintf("%s listens only on %s, so TCP clients cannot reach it at %v; "+
			"configure the server on every node to listen on all addresses, and restart it",
			s.name, phrase.Names(r.Listeners), s.addresses[0]))
	}
	for _, dir := range r.LocalState {
		lines = append(lines, fmt.Sprintf("%s writes to %s, which is not on a shared disk, so another node will not "+
			"have that data after a failover; if it matters, add another --fs for it", s.name, dir))
	}
	return lines
}
