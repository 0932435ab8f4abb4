package prober

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/platform"
)

// This file finds out which resource a listening socket belongs to. The kernel only gives the inode of a socket, so
// the open files of the processes in /proc are searched for it. A process belongs to a resource if it has one of the
// resource's marks: its control group, its systemd unit, or the variables that its agent was started with.

// firstRetry is when the owner of a socket is looked for again if none was found: a server joins the control group of
// its resource only when its agent has ended. After that, each search waits until the socket is twice as old. Our
// choice.
const firstRetry = time.Second

// owners knows which resource each listening socket belongs to. It looks at processes only for a new socket or a new
// resource, and ever more rarely for a socket without an owner.
type owners struct {
	env       platform.Env
	units     agents.Units
	resources map[Resource]*watched
	byInode   map[uint32]*ownership
}

// watched is a resource that runs here.
type watched struct {
	// services are those that use it. There are none when it no longer runs.
	services []string
	// marks tell its processes and sockets from others.
	marks []mark
	// searched says that its processes have been searched for all sockets without an owner.
	searched bool
}

// mark ties a process or a socket to a resource. One field is set.
type mark struct {
	// group is a platform.GroupName.
	group string
	unit  string
	// address is that of a socket unit. systemd holds such a socket, also while the service has no process.
	address string
}

// ownership is what is known about the owner of one socket.
type ownership struct {
	// owner is nil if none was found.
	owner *watched
	// seen is when the socket was first found without an owner, and retry is when the next search for one is due.
	seen, retry time.Time
}

// ownerHasStopped reports whether the socket belonged to a resource that no longer runs.
func (own *ownership) ownerHasStopped() bool { return own.owner != nil && len(own.owner.services) == 0 }

// of returns the owner of a socket that find has seen, or nil.
func (o *owners) of(s socket) *watched { return o.byInode[s.inode].owner }

// watch sets the resources that may own a socket.
func (o *owners) watch(ctx context.Context, services map[string][]Resource) error {
	for _, w := range o.resources {
		w.services = w.services[:0]
	}
	for service, resources := range services {
		for _, r := range resources {
			w := o.resources[r]
			if w == nil {
				marks, err := o.marksOf(ctx, r)
				if err != nil {
					return fmt.Errorf("find the units of %s: %w", service, err)
				}
				w = &watched{marks: marks}
				o.resources[r] = w
			}
			w.services = append(w.services, service)
		}
	}
	for r, w := range o.resources {
		if len(w.services) == 0 {
			delete(o.resources, r)
		}
	}
	return nil
}

// marksOf returns all marks that the processes and sockets of a resource may have. It fails only if systemd does not
// answer.
func (o *owners) marksOf(ctx context.Context, r Resource) (marks []mark, err error) {
	root := o.env.Getenv(agents.RootVariable)
	marks = []mark{{group: platform.GroupName(r.Type+":"+r.Name, root)}}
	if r.Type == "ocf" { // The environment of an OCF agent has the name without the type.
		marks = append(marks, mark{group: platform.GroupName(r.Name, root)})
	}
	if r.Unit == "" || !o.units.Running() {
		return marks, nil
	}
	ctx, cancel := context.WithTimeout(ctx, agents.UnitQueryLimit)
	defer cancel()
	group, err := initsys.UnitGroupOf(ctx, o.units.Describe, initsys.UnitName(r.Unit))
	if err != nil {
		if platform.Unknown(err) || ctx.Err() != nil {
			return nil, err
		}
		// One unit that systemd rejects must not hide the sockets of all others.
		return append(marks, mark{unit: initsys.UnitName(r.Unit)}), nil
	}
	for _, u := range group.All() {
		marks = append(marks, mark{unit: u.Name})
		for _, address := range u.Listen {
			if u.Up() {
				marks = append(marks, mark{address: address})
			}
		}
	}
	return marks, nil
}

// find brings byInode up to date with the listening sockets. If the search for any socket without an owner is due, it
// searches the processes of all resources. Otherwise it searches only those of the resources that are new.
func (o *owners) find(ctx context.Context, sockets []socket) error {
	now, due := o.env.Clock.Now(), false
	byInode := make(map[uint32]*ownership, len(sockets))
	var unowned []socket
	for _, s := range sockets {
		own := o.byInode[s.inode]
		if own == nil || own.ownerHasStopped() {
			own = &ownership{seen: now}
		}
		byInode[s.inode] = own
		if own.owner == nil {
			unowned = append(unowned, s)
			due = due || !now.Before(own.retry)
		}
	}
	o.byInode = byInode
	candidates := map[mark]*watched{}
	for _, w := range o.resources {
		if due || !w.searched {
			for _, m := range w.marks {
				candidates[m] = w
			}
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	if err := o.search(ctx, unowned, candidates); err != nil {
		return err
	}
	for _, w := range candidates {
		w.searched = true
	}
	if due {
		for _, own := range byInode {
			own.retry = now.Add(max(firstRetry, now.Sub(own.seen)))
		}
	}
	return nil
}

// search looks for sockets among the open files of some resources' processes.
func (o *owners) search(ctx context.Context, sockets []socket, candidates map[mark]*watched) error {
	wanted := map[string]*ownership{}
	for _, s := range sockets {
		// systemd opens the socket of a socket unit as root. Another user's socket at that address is not the unit's.
		if w := candidates[mark{address: s.local.String()}]; w != nil && s.uid == 0 {
			o.byInode[s.inode].owner = w
		} else {
			wanted[fmt.Sprintf("socket:[%d]", s.inode)] = o.byInode[s.inode]
		}
	}
	var proc procReader
	self := proc.identity("self")
	for _, pid := range proc.pids() {
		if len(wanted) == 0 || ctx.Err() != nil {
			break
		}
		w := candidates[proc.identity(pid).mark(self)]
		if w == nil {
			continue
		}
		for _, fd := range proc.names(pid + "/fd") {
			target, err := os.Readlink("/proc/" + pid + "/fd/" + fd)
			proc.note(err)
			if own := wanted[target]; own != nil {
				own.owner = w
				delete(wanted, target)
			}
		}
	}
	return cmp.Or(proc.shortage, ctx.Err())
}

// identity is a process, in the form of a function that returns the text of a file. A relative name is in its
// /proc/PID.
type identity func(file string) string

// cgroup returns the control group in version 2, or else in systemd's hierarchy of version 1.
func (p identity) cgroup() string {
	text := p("cgroup")
	_, legacy, _ := strings.Cut(text, ":name=systemd:")
	legacy, _, _ = strings.Cut(legacy, "\n")
	return cmp.Or(strings.TrimSuffix(platform.Cgroup(text), "/"), legacy)
}

func (p identity) uids() string {
	_, rest, _ := strings.Cut(p("status"), "\nUid:")
	line, _, _ := strings.Cut(rest, "\n")
	return line
}

// unitOf returns the unit that has a control group. The names below it mean nothing: its user may have chosen them.
func unitOf(cgroup string) string {
	for name := range strings.SplitSeq(cgroup, "/") {
		if name != "" && !strings.HasSuffix(name, ".slice") {
			return strings.TrimPrefix(name, "_") // systemd escapes names that the kernel might use.
		}
	}
	return ""
}

// mark returns what ties the process to a resource. self is this daemon.
func (p identity) mark(self identity) mark {
	cgroup := p.cgroup()
	if name := agents.CgroupResource(cgroup); name != "" {
		return mark{group: name}
	}
	if name := platform.SessionGroup(cgroup, p); name != "" {
		return mark{group: name}
	}
	unit := unitOf(cgroup)
	if p.hasTrustedEnviron(unit, self) {
		if name, root, found := agents.EnvironResource(p("environ")); found {
			return mark{group: platform.GroupName(name, root)}
		}
	}
	return mark{unit: unit}
}

// hasTrustedEnviron reports whether the environment of a process in a unit may name its resource. Any user can forge
// an environment. So the process must be in the unit of this daemon, or in that of a Pacemaker whose resources were
// adopted. If the unit is not a service, such as a login session, the process must also have the daemon's user IDs.
func (p identity) hasTrustedEnviron(unit string, self identity) bool {
	if unit != "pacemaker.service" && unit != unitOf(self.cgroup()) {
		return false
	}
	return strings.HasSuffix(unit, ".service") || p.uids() == self.uids()
}

// procReader reads the real /proc, whatever HAOBOX_ROOT says. A process that has gone, or that this one may not look
// at, has empty files.
type procReader struct {
	// shortage is set if something could not be read for lack of descriptors or memory.
	shortage error
}

func (r *procReader) note(err error) {
	if err != nil && platform.Unknown(err) {
		r.shortage = err
	}
}

func (r *procReader) text(pid, file string) string {
	if !strings.HasPrefix(file, "/") {
		file = "/proc/" + pid + "/" + file
	}
	text, err := platform.ReadKernelFile(file)
	r.note(err)
	return string(text)
}

// identity returns that of a process. It reads each file once.
func (r *procReader) identity(pid string) identity {
	texts := map[string]string{}
	return func(file string) string {
		if texts[file] == "" {
			texts[file] = r.text(pid, file)
		}
		return texts[file]
	}
}

func (r *procReader) names(folder string) (names []string) {
	dir, err := os.Open("/proc/" + folder)
	if err == nil {
		defer dir.Close()
		names, err = dir.Readdirnames(0)
	}
	r.note(err)
	return names
}

func (r *procReader) pids() []string {
	return slices.DeleteFunc(r.names(""), func(name string) bool {
		_, err := strconv.Atoi(name)
		return err != nil
	})
}

// Work returns what the processes of a resource have done so far. It leaves out those that it cannot find. It
// needs no lock, because marksOf reads only fields that never change.
func (p *Prober) Work(ctx context.Context, r Resource) platform.Work {
	marks, _ := p.owners.marksOf(ctx, r) // While systemd does not answer, its units show no progress.
	var proc procReader
	work, self := platform.Work{}, proc.identity("self")
	for _, name := range proc.pids() {
		if id := proc.identity(name); slices.Contains(marks, id.mark(self)) {
			pid, _ := strconv.Atoi(name) // pids returns only numbers.
			work.Add(pid, id("stat"), id("io"))
		}
	}
	return work
}
