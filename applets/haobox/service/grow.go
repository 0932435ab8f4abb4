// This file grows a file system of a running service after its disk has been enlarged. Every kernel keeps the old size
// until it is told to read it again, and a node that is forgotten could not mount the grown file system. So all nodes
// that may run the service rescan first, and its owner grows the file system only if they agree on the size.

package service

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// Grow is the operation behind "haobox service grow". The others are a node's part in it.
var (
	Grow = rpc.Operation[Growth, Grown]{
		Name: "service.grow", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Have all nodes read the new size of a service's disk, and grow its file system.",
	}
	GetLayout = rpc.Operation[DiskRequest, storage.Layout]{
		Name: "disk.layout", Permission: access.Root, ReadOnly: true, Limit: diskLimit,
		Summary: "Report the sizes of a file system that this node has mounted, and of its device.",
	}
	RescanDisks = rpc.Operation[DiskRequest, []storage.SharedDisk]{
		Name: "disk.rescan", Permission: access.Root, Limit: diskLimit,
		Summary: "Read the sizes of the disks below a file system again.",
	}
	GrowMounted = rpc.Operation[DiskRequest, storage.Layout]{
		Name: "disk.grow", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Grow a file system that this node has mounted.",
	}
)

// diskLimit bounds a node's look at its disks. Our choice: each of a few programs may take 30 s.
const diskLimit = 3 * time.Minute

// Growth is the input of Grow.
type Growth struct {
	Name
	// Dir is the mount point of the file system. It may be left out if the service has only one.
	Dir string `json:"dir,omitempty"`
	// Size is only for a logical volume: its new size such as "20G", an addition such as "+5G", or "all" for all that
	// its volume group has left.
	Size string `json:"size,omitempty"`
	// Check changes nothing, and only returns the plan.
	Check bool `json:"check,omitempty"`
	// Force goes on without the nodes that cannot be asked.
	Force bool `json:"force,omitempty"`
}

// Grown is the result of Grow.
type Grown struct {
	Name string `json:"name"`
	Dir  string `json:"dir"`
	// Node has the file system mounted, on Device.
	Node   string `json:"node"`
	Device string `json:"device"`
	// Changed says that the file system has grown.
	Changed bool `json:"changed"`
	// OldSize and Size are those of the file system before and after, in bytes.
	OldSize uint64 `json:"old_size"`
	Size    uint64 `json:"size"`
	// Rescanned are the nodes that have read the size of the disk. Skipped are those that Force has left out.
	Rescanned []string `json:"rescanned,omitempty"`
	Skipped   []string `json:"skipped,omitempty"`
	// Plan says in sentences what the operation does.
	Plan []string `json:"plan"`
	// Summary says in a sentence what has come of it. It is "" with Check.
	Summary string `json:"summary,omitempty"`
}

// DiskRequest is the input of a node's part in Grow.
type DiskRequest struct {
	storage.FileSystem
	// Group is the volume group of its device, or "".
	Group string `json:"group,omitempty"`
	// Agreed are the owner's disks, whose sizes all nodes have confirmed.
	Agreed    []storage.SharedDisk `json:"agreed,omitempty"`
	Extension storage.Extension    `json:"extension,omitzero"`
}

// Target implements rpc.Targeted.
func (in DiskRequest) Target() string { return in.Dir() }

// GetLayout is the handler of the operation GetLayout.
func (h Handlers) GetLayout(ctx context.Context, in DiskRequest) (storage.Layout, error) {
	return in.Layout(ctx, h.Node.Env)
}

// RescanDisks is the handler of the operation RescanDisks.
func (h Handlers) RescanDisks(ctx context.Context, in DiskRequest) ([]storage.SharedDisk, error) {
	return in.Rescan(ctx, h.Node.Env, in.Group)
}

// GrowMounted is the handler of the operation GrowMounted.
func (h Handlers) GrowMounted(ctx context.Context, in DiskRequest) (storage.Layout, error) {
	l, err := in.Grow(ctx, h.Node.Env, in.Agreed, in.Extension)
	if err == nil {
		h.awaitReport(ctx, l)
	}
	return l, err
}

// reportLimit is how long GrowMounted waits for the status to have the new size. Our choice: that takes milliseconds.
const reportLimit = 5 * time.Second

// awaitReport lets the warning about a full disk end before the command does. If that fails, it ends within a minute.
func (h Handlers) awaitReport(ctx context.Context, l storage.Layout) {
	daemons := api.NewClient(h.Node.Env.FS)
	if api.MeasureDisks.Call(ctx, daemons, struct{}{}) != nil {
		return
	}
	isNew := func(d api.ServiceDisk) bool { return d.Size == l.Capacity && d.DeviceSize == l.DeviceSize }
	hasNew := func(s api.Service) bool { return slices.ContainsFunc(s.Disks, isNew) }
	for range platform.Poll(ctx, h.Node.Env.Clock, lookPause, reportLimit) {
		if st, err := api.GetStatus.Call(ctx, daemons); err != nil || slices.ContainsFunc(st.Services, hasNew) {
			return
		}
	}
}

// grower is one call of Grow.
type grower struct {
	Growth
	// node returns the endpoint of a node.
	node func(name string) rpc.Endpoint
	// owner runs the service, and others may have to.
	owner  string
	others []string
	disk   storage.FileSystem
}

// Grow is the handler of the operation Grow.
func (h Handlers) Grow(ctx context.Context, in Growth) (Grown, error) {
	if _, err := parseExtension(in.Size, 0); err != nil {
		return Grown{}, err
	}
	d, st, err := h.readOne(ctx, in.Service)
	if err != nil {
		return Grown{}, err
	}
	conf := config.Decode(d.doc)
	set := conf.Set(resource.Builtin())
	top := set.ByID(d.ID())
	if top == nil {
		return Grown{}, fmt.Errorf(`cluster.conf has an error in %s; see "haobox config check"`, d.Name())
	}
	g := grower{Growth: in}
	g.Service = ShortName(d.ID())
	if g.disk, err = chooseDisk(g.Service, storage.OnDisks(top), in.Dir); err != nil {
		return Grown{}, err
	}
	s := st.Summary(d.ID())
	if s == nil || s.State != api.ServiceStarted || s.OwnerName == "" {
		return Grown{}, fmt.Errorf(`%s is not running on one node, and only a mounted file system can be grown; `+
			`see "haobox service show %s"`, g.Service, shell.Word(g.Service))
	}
	g.owner = s.OwnerName
	for _, n := range conf.Nodes {
		if n.Name != g.owner && set.Allows(top, n.Name) {
			g.others = append(g.others, n.Name)
		}
	}
	g.node = peer.Client{Env: h.Node.Env, Conf: conf, Local: rpc.Table{
		GetLayout.Handle(h.GetLayout), RescanDisks.Handle(h.RescanDisks), GrowMounted.Handle(h.GrowMounted),
	}}.Node
	return g.run(ctx)
}

// chooseDisk returns the file system at dir, or the only one.
func chooseDisk(service string, all []storage.FileSystem, dir string) (storage.FileSystem, error) {
	var dirs []string
	oneDisk := !slices.ContainsFunc(all, func(f storage.FileSystem) bool { return f.Source() != all[0].Source() })
	for _, f := range all {
		if f.Dir() == path.Clean(dir) || dir == "" && oneDisk {
			return f, nil
		}
		dirs = append(dirs, shell.Word(f.Dir()))
	}
	switch {
	case all == nil:
		return storage.FileSystem{}, fmt.Errorf("%s has no file system on a shared disk", service)
	case dir == "":
		return storage.FileSystem{}, fmt.Errorf("%s has several file systems; name one of %s", service,
			phrase.Names(dirs))
	}
	return storage.FileSystem{}, fmt.Errorf("%s has no file system at %s, only at %s", service, shell.Word(dir),
		phrase.Names(dirs))
}

// sizeSyntax matches Growth.Size. As in LVM, the units are powers of 1024.
var sizeSyntax = lazyregexp.New(`^(\+?)(\d{1,7}(?:\.\d+)?) ?([MGT])(?:I?B)?$`)

// parseExtension reads Growth.Size for a volume that has a size now.
func parseExtension(size string, now uint64) (x storage.Extension, err error) {
	if size == "" || size == "all" {
		return storage.Extension{All: size == "all"}, nil
	}
	match := sizeSyntax().FindStringSubmatch(strings.ToUpper(size))
	if match == nil {
		return x, rpc.Errorf(rpc.Invalid, "'%s' is not a size; write it like 20G, +500M or all", size)
	}
	count, _ := strconv.ParseFloat(match[2], 64) // It has matched as a number.
	mebibytes := math.Ceil(count * map[string]float64{"M": 1, "G": 1 << 10, "T": 1 << 20}[match[3]])
	if mebibytes == 0 {
		return x, rpc.Errorf(rpc.Invalid, "the size must be more than 0")
	}
	x.To = uint64(mebibytes) << 20
	if match[1] == "+" {
		x.To += now
	}
	return x, nil
}

// extension returns what is to become of the logical volume, or why the size does not fit the layout.
func (g grower) extension(l storage.Layout) (storage.Extension, error) {
	x, err := parseExtension(g.Size, l.DeviceSize)
	switch {
	case err != nil:
		return x, err
	case l.Group == "" && g.Size != "":
		return x, fmt.Errorf("--size is only for a logical volume; enlarge %s on the storage system, "+
			"and repeat the command without it", l.Device)
	case l.Group != "" && g.Size == "" && !l.HasRoom():
		return x, fmt.Errorf("%s fills the logical volume %s/%s (%s), so say how large that is to be, with "+
			"--size +5G, --size 20G or --size all; the group has %s free, and gets what its disks have gained",
			g.disk.Dir(), l.Group, l.Volume, phrase.Size(l.DeviceSize), phrase.Size(l.GroupFree))
	case x.To != 0 && x.To < l.DeviceSize:
		return x, fmt.Errorf("%s/%s has %s already, and cannot shrink; to add %s, write --size +%[4]s",
			l.Group, l.Volume, phrase.Size(l.DeviceSize), shell.Word(g.Size))
	}
	return x, nil
}

// plan says what run will do.
func (g grower) plan(l storage.Layout, x storage.Extension) []string {
	nodes := strings.Join(slices.Sorted(slices.Values(append([]string{g.owner}, g.others...))), ", ")
	what := fmt.Sprintf("%s (now %s on %s)", l.Device, phrase.Size(l.DeviceSize), g.owner)
	if l.Group != "" {
		what = "the disks of the volume group " + l.Group
	}
	lines := []string{fmt.Sprintf("read the size of %s again on %s", what, nodes)}
	if x != (storage.Extension{}) {
		to := "to " + phrase.Size(x.To)
		if x.All {
			to = "by all that the group has left"
		}
		lines = append(lines, fmt.Sprintf("extend %s/%s from %s %s", l.Group, l.Volume, phrase.Size(l.DeviceSize), to))
	}
	return append(lines, fmt.Sprintf("if all see the same size, grow the %s file system at %s (now %s) to fill its "+
		"device; %s keeps running on %s, and the file system cannot be shrunk again",
		l.Type, g.disk.Dir(), phrase.Size(l.Size), g.Service, g.owner))
}

func (g grower) run(ctx context.Context) (Grown, error) {
	request := DiskRequest{FileSystem: g.disk}
	before, err := GetLayout.Call(ctx, g.node(g.owner), request)
	if err != nil {
		return Grown{}, fmt.Errorf("examine %s on %s: %w", g.disk.Dir(), g.owner, err)
	}
	request.Group = before.Group
	if request.Extension, err = g.extension(before); err != nil {
		return Grown{}, err
	}
	out := Grown{
		Name: g.Service, Dir: g.disk.Dir(), Node: g.owner, Device: before.Device, OldSize: before.Size,
		Size: before.Size, Plan: g.plan(before, request.Extension),
	}
	if g.Check {
		return out, nil
	}
	if err := rpc.Confirm(ctx, rpc.Question{Text: "Grow " + out.Dir + "?", Plan: out.Plan}); err != nil {
		return Grown{}, err
	}
	if request.Agreed, err = g.rescan(ctx, request, &out); err != nil {
		return out, fmt.Errorf("%s was not grown: %w", out.Dir, err)
	}
	after, err := GrowMounted.Call(ctx, g.node(g.owner), request)
	if err != nil {
		return out, fmt.Errorf("grow %s on %s: %w", out.Dir, g.owner, err)
	}
	out.Size, out.Changed = after.Size, after.Size > before.Size
	out.Summary = out.summarize(after)
	return out, nil
}

// rescan has all nodes read the sizes again, and notes them in out. It returns the owner's disks if all agree.
func (g grower) rescan(ctx context.Context, request DiskRequest, out *Grown) ([]storage.SharedDisk, error) {
	seen := map[string][]storage.SharedDisk{}
	// The owner comes last, because a node that sees less than the owner counts as not ready.
	for _, node := range append(slices.Clone(g.others), g.owner) {
		disks, err := RescanDisks.Call(ctx, g.node(node), request)
		// A node that has tried and failed is known not to see the size, which Force does not override.
		unasked := rpc.CodeOf(err) != rpc.Failed && node != g.owner && ctx.Err() == nil
		switch {
		case err == nil:
			seen[node], out.Rescanned = disks, append(out.Rescanned, node)
		case unasked && g.Force:
			out.Skipped = append(out.Skipped, node)
		case unasked:
			return nil, fmt.Errorf("ask %s to read the new size: %w; if it is down, add --force", node, err)
		default:
			return nil, fmt.Errorf("read the new size on %s: %w", node, err)
		}
	}
	slices.Sort(out.Rescanned)
	var faults []error
	for _, node := range out.Rescanned {
		faults = append(faults, compareDisks(node, seen[node], g.owner, seen[g.owner]))
	}
	return seen[g.owner], errors.Join(faults...)
}

// compareDisks fails unless a node sees each disk of the owner with the same size.
func compareDisks(node string, disks []storage.SharedDisk, owner string, wanted []storage.SharedDisk) error {
	for _, want := range wanted {
		i := slices.IndexFunc(disks, func(d storage.SharedDisk) bool { return d.ID == want.ID })
		if i < 0 || disks[i].Size == 0 {
			return fmt.Errorf(`%s does not see the disk that is %s on %s; "lsblk" shows what it sees`,
				node, want.Device, owner)
		}
		if disks[i].Size == want.Size {
			continue
		}
		device, small, large := disks[i].Device, node, owner
		if disks[i].Size > want.Size {
			device, small, large = want.Device, owner, node
		}
		return fmt.Errorf("%s is still %s smaller on %s than on %s; check that the storage system shows the new size "+
			"to all nodes, and repeat the command",
			device, phrase.Size(max(disks[i].Size, want.Size)-min(disks[i].Size, want.Size)), small, large)
	}
	return nil
}

// summarize returns Grown.Summary. after is the layout at the end.
func (r Grown) summarize(after storage.Layout) string {
	text := fmt.Sprintf("%s of %s has grown by %s to %s.", r.Dir, r.Name, phrase.Size(r.Size-min(r.OldSize, r.Size)),
		phrase.Size(r.Size))
	if !r.Changed {
		advice := "enlarge the disk on the storage system first"
		if after.Group != "" {
			advice = "the volume group " + after.Group + " has " + phrase.Size(after.GroupFree) + " free"
		}
		text = fmt.Sprintf("There is nothing to grow: %s already fills %s (%s); %s.", r.Dir, r.Device,
			phrase.Size(after.DeviceSize), strings.TrimSuffix(advice+"; "+after.Advice, "; "))
	}
	if r.Skipped != nil {
		text += fmt.Sprintf(` Not rescanned: %s; see "haobox status" after its return.`, phrase.Names(r.Skipped))
	}
	return text
}
