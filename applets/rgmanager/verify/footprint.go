// This file compares two runs of a server by their footprints: the ports on which it listens, and the files that it
// writes on its service's file systems. A "store" is the file or folder that has its data.

package verify

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Port is a port on which a server listens.
type Port struct {
	Number uint16 `json:"number"`
	UDP    bool   `json:"udp,omitempty"`
	// Loopback says that only its own node can reach it.
	Loopback bool `json:"loopback,omitempty"`
}

// String returns a text such as "80" or "53/udp".
func (p Port) String() string {
	if p.UDP {
		return fmt.Sprintf("%d/udp", p.Number)
	}
	return fmt.Sprint(p.Number)
}

// PortNames returns a text such as "port 53, 53/udp".
func PortNames(ports []Port) string {
	var names []string
	for _, p := range ports {
		names = append(names, p.String())
	}
	return "port " + phrase.Names(names)
}

// File is a file or a folder.
type File struct {
	Path string `json:"path"`
	// New says that it is known to be younger than the server.
	New bool `json:"new,omitempty"`
}

// Footprint is what the server of a service uses on one node. Its lists are sorted.
type Footprint struct {
	// Host is the host name of the node, without its domain.
	Host string `json:"host"`
	// Running says that the server has a process, and Age is that of the oldest one.
	Running bool          `json:"running,omitempty"`
	Age     time.Duration `json:"age,omitempty"`
	// CPU is the processor time that its processes have used.
	CPU time.Duration `json:"cpu,omitempty"`
	// Ports leave out the ephemeral ones.
	Ports []Port `json:"ports,omitempty"`
	// Files are open for writing below the mount points of the service, and Outside are the other such files.
	Files   []File   `json:"files,omitempty"`
	Outside []string `json:"outside,omitempty"`
	// HostNamed are the files and folders below the mount points that are named after Host, whether open or not.
	HostNamed []File `json:"host_named,omitempty"`

	// changing are the data files that Steady has taken out of Files.
	changing []string
}

var (
	// notData matches the logs, locks and temporary files of a server, which need not be the same in two runs.
	notData = regexp.MustCompile(`\.(log|out|err|pid|lock|sock|tmp|index)$|/(logs?|locks?|pids?|cache|run)/|./te?mp/`)
	// segment matches a file of a numbered series, as in db1-bin.000042. A server may begin one at each start,
	// or only when a client writes, so it shows no more than the folder that is in use.
	segment = regexp.MustCompile(`\.\d+(\.\w+)?$|/log\.[0-9a-f]+$`)
)

// data returns those of Files that may have the server's data, and that a later run may open again.
func (f Footprint) data() []File {
	return slices.DeleteFunc(slices.Clone(f.Files), func(x File) bool {
		return notData.MatchString(x.Path) || segment.MatchString(x.Path)
	})
}

// HasData reports whether the server keeps a data file open.
func (f Footprint) HasData() bool { return len(f.data()) > 0 }

// NeedsNoPort reports whether the server runs without a port, and is not just starting: it is older than its grace
// period, or has been all but idle.
func (f Footprint) NeedsNoPort(grace time.Duration) bool {
	const idleShare = 50 // Our choice: a start takes far more than 2% of a processor, even on a busy node.
	starting := f.Age <= grace && f.CPU > f.Age/idleShare
	return f.Running && len(f.Ports) == 0 && !starting
}

// uses reports whether the server has a file open, or one below that folder.
func (f Footprint) uses(name string) bool {
	return slices.ContainsFunc(f.Files, func(x File) bool { return strings.HasPrefix(x.Path+"/", name+"/") })
}

// listensOn reports whether the server has a port, and for no fewer clients.
func (f Footprint) listensOn(p Port) bool {
	return slices.Contains(f.Ports, p) || slices.Contains(f.Ports, Port{Number: p.Number, UDP: p.UDP})
}

// MissingPorts returns the ports that another run lacks.
func (f Footprint) MissingPorts(seen Footprint) []Port {
	return slices.DeleteFunc(slices.Clone(f.Ports), seen.listensOn)
}

// Reconfigured reports whether a later run on the same node has new ports for all that it lacks. Somebody has edited
// the server's settings since its start then, or it chooses ports at random.
func (f Footprint) Reconfigured(seen Footprint) bool {
	missing := f.MissingPorts(seen)
	return f.Host == seen.Host && len(missing) > 0 && len(seen.MissingPorts(f)) >= len(missing)
}

// Awaits says what another run has yet to show, such as "to listen on port 80". It is "" once Compare can be asked.
func (f Footprint) Awaits(seen Footprint) string {
	missing := f.MissingPorts(seen)
	switch {
	case len(missing) > 0 && !f.Reconfigured(seen):
		return "to listen on " + PortNames(missing)
	case f.HasData() && !seen.HasData() && f.Compare(seen).Other == "":
		return "to open its data, such as " + f.data()[0].Path
	}
	return ""
}

// Steady returns what a second run on the same node has in common with this one. That leaves out what is new at each
// start, such as the segments of a log, and what a server opens only for some client.
func (f Footprint) Steady(again Footprint) Footprint {
	for _, x := range slices.Concat(f.data(), again.data()) {
		if !f.uses(x.Path) || !again.uses(x.Path) {
			f.changing = append(slices.Clip(f.changing), x.Path)
		}
	}
	f.Ports = slices.DeleteFunc(slices.Clone(f.Ports), func(p Port) bool { return !again.listensOn(p) })
	f.Files = slices.DeleteFunc(slices.Clone(f.Files), func(x File) bool { return !again.uses(x.Path) })
	return f
}

// FindsData reports whether another run writes in a folder that has data files of this one. It is true if this one
// has none.
func (f Footprint) FindsData(seen Footprint) bool {
	names := slices.Clone(f.changing)
	for _, x := range f.data() {
		names = append(names, x.Path)
	}
	return len(names) == 0 || slices.ContainsFunc(seen.data(), func(x File) bool {
		return slices.ContainsFunc(names, func(name string) bool { return path.Dir(name) == path.Dir(x.Path) })
	})
}

// Mismatch is how a run differs from an earlier one. The zero value is none.
type Mismatch struct {
	// Ports are those that it lacks.
	Ports []Port
	// Store is what it does not use, and Other what it uses instead, or "".
	Store, Other string
	// ByHost says that those two are named after their hosts. Any other mismatch may be one that two runs on the same
	// node have too; see Steady.
	ByHost bool
}

// String describes the mismatch in a clause, or returns "" for none.
func (m Mismatch) String() string {
	switch {
	case m.ByHost:
		return fmt.Sprintf("it keeps its data by host name, and uses %s instead of %s", m.Other, m.Store)
	case m.Other != "":
		return fmt.Sprintf("it uses %s instead of %s", m.Other, m.Store)
	case len(m.Ports) > 0:
		return "it does not listen on " + PortNames(m.Ports)
	case m.Store != "":
		return "it does not open its data, such as " + m.Store
	}
	return ""
}

// Compare returns how another run differs from this one.
func (f Footprint) Compare(seen Footprint) Mismatch {
	if store, other := f.storesByHost(seen); store != "" {
		return Mismatch{Store: store, Other: other, ByHost: true}
	}
	m, data := Mismatch{Ports: f.MissingPorts(seen)}, f.data()
	// A server opens many files only when a client needs them, so one that is open is enough.
	sharesFile := slices.ContainsFunc(data, func(x File) bool { return seen.uses(x.Path) })
	candidates := slices.DeleteFunc(seen.data(), func(x File) bool {
		openedForClient := sharesFile && !x.New
		succeeds := func(old string) bool { return path.Dir(old) == path.Dir(x.Path) }
		return openedForClient || f.uses(x.Path) || slices.ContainsFunc(f.changing, succeeds)
	})
	for _, x := range data {
		m.Store, m.Other = f.replacement(x.Path, seen, candidates)
		if m.Store != "" {
			return m
		}
	}
	if len(data) > 0 && !sharesFile {
		m.Store = data[0].Path
	}
	return m
}

// replacement returns the store of a file and what another run has in its place, or "" twice. That is a file of the
// same name outside the mount points, or one of the candidates whose path differs in one part.
func (f Footprint) replacement(file string, seen Footprint, candidates []File) (store, other string) {
	if seen.uses(file) {
		return "", ""
	}
	for _, name := range seen.Outside {
		if path.Base(name) == path.Base(file) && !slices.Contains(f.Outside, name) {
			return file, name
		}
	}
	for _, x := range candidates {
		store, other = file, x.Path
		for store != other && path.Base(store) == path.Base(other) {
			store, other = path.Dir(store), path.Dir(other)
		}
		if path.Dir(store) == path.Dir(other) && !seen.uses(store) {
			return store, other
		}
	}
	return "", ""
}

// findHost returns where a name has a host name as a word of its own, or -1.
func findHost(name, host string) int {
	inWord := func(i int) bool {
		return i >= 0 && i < len(name) && unicode.In(rune(name[i]), unicode.Letter, unicode.Digit)
	}
	for at := len(name) - len(host); at >= 0 && host != ""; at-- {
		if strings.HasPrefix(name[at:], host) && !inWord(at-1) && !inWord(at+len(host)) {
			return at
		}
	}
	return -1
}

// IsNamedAfter reports whether the last part of a path has a host name in it.
func IsNamedAfter(file, host string) bool { return findHost(path.Base(file), host) >= 0 }

// forHost returns the name that a store, which is named after Host, would have on another host.
func (f Footprint) forHost(store, host string) string {
	dir, name := path.Split(store)
	at := findHost(name, f.Host)
	return dir + name[:at] + host + name[at+len(f.Host):]
}

// hostStores returns those of some data files, and of the folders above them, that are named after Host.
func (f Footprint) hostStores(files []File) (stores []string) {
	for _, x := range files {
		if notData.MatchString(x.Path) {
			continue
		}
		name := x.Path
		if segment.MatchString(name) {
			name = path.Dir(name)
		}
		for ; name != path.Dir(name); name = path.Dir(name) {
			if IsNamedAfter(name, f.Host) {
				stores = append(stores, name)
			}
		}
	}
	slices.Sort(stores)
	return slices.Compact(stores)
}

// storesByHost returns the stores of this run and of another if only their host names tell them apart, or "" twice.
func (f Footprint) storesByHost(seen Footprint) (store, other string) {
	ours, theirs := f.hostStores(f.Files), seen.hostStores(seen.Files)
	// A server that closes its files after each use shows its store only by making a new one. Open files are the
	// better sign, because a store that was given up may still lie there.
	if !f.HasData() && ours == nil {
		ours = f.hostStores(f.HostNamed)
		theirs = seen.hostStores(slices.DeleteFunc(slices.Clone(seen.HostNamed), func(x File) bool { return !x.New }))
	}
	for _, store := range ours {
		other = f.forHost(store, seen.Host)
		if other != store && slices.Contains(theirs, other) && !seen.uses(store) {
			return store, other
		}
	}
	return "", ""
}

// Foresee returns the mismatch that a run on another node is bound to have, because the server keeps its data by host
// name. idle is that node as it is now. A name alone is no proof, as a database may be called like its host. So the
// server must have made such a store there too, or the name must have the form NAME@HOST.
func (f Footprint) Foresee(idle Footprint) Mismatch {
	for _, store := range f.hostStores(f.Files) {
		other := f.forHost(store, cmp.Or(idle.Host, f.Host))
		exists := slices.ContainsFunc(idle.HostNamed, func(x File) bool { return x.Path == other })
		certain := exists || strings.Contains(path.Base(store), "@"+f.Host)
		if certain && !f.uses(other) {
			return Mismatch{Store: store, Other: other, ByHost: true}
		}
	}
	return Mismatch{}
}

// FixedNameAdvice says what to do about a server that keeps its data by host name.
const FixedNameAdvice = `in the server's own settings, give it the same name on all nodes, such as "localhost", ` +
	"rename its data to match, and restart it (/usr/share/doc/haobox/guides/recipes.md has an example)"

// FailedError says that a service has failed, or has left its node, while its server was being watched.
type FailedError struct{ Reason string }

func (e FailedError) Error() string { return e.Reason }

// StillRuns returns a FailedError unless a service has been running on its node since an earlier status. now is nil
// if it has been removed.
func StillRuns(earlier, now *api.Service) error {
	if now == nil {
		return FailedError{"it has been removed"}
	}
	switch {
	case Since(earlier).HasFailed(now):
		return FailedError{faulted(now, new(history)).Cause}
	case now.OwnerName != earlier.OwnerName || !now.Up():
		return FailedError{"it is no longer running on " + earlier.OwnerName + seeWhy(now)}
	}
	return nil
}
