// This file looks at a node before the cluster takes charge of a resource (docs/adr/0087), and from then on while the
// resource runs elsewhere (docs/adr/0118). It changes nothing.

package agents

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// examineProbes is how often the network is asked for an address, and examineWait how long each answer may
	// take. Our choice: a start asks again.
	examineProbes = 2
	examineWait   = 100 * time.Millisecond
)

// Newcomer is a resource that does not run on this node yet.
type Newcomer struct {
	Type, Name string
	Params     []Param
	// Held are the addresses, mount points and devices that the cluster may have now, and gives up with the change.
	Held []string
	// OnVolume says that its service has a volume group, so that its device may appear only with a start.
	OnVolume bool
	// Nodes are the names of all nodes.
	Nodes []string
	// Active says that the resource is in the running configuration. Its address and its disk are the cluster's, so
	// they need not be free.
	Active bool
	// LateDisks says that a missing disk proves nothing, because something that starts earlier may provide it.
	// LateNetworks says the same of interfaces.
	LateDisks, LateNetworks bool
}

// MayProvide reports whether the start of a resource of this type may bring disks or interfaces that nobody can name.
func MayProvide(kind string) bool {
	known := slices.ContainsFunc(Kinds, func(k Kind) bool { return k.Type == kind })
	return !known || slices.Contains([]string{"script", "ocf", "systemd", "promote"}, kind)
}

// programFolders hold only what is installed on each node, so no service mounts anything there.
var programFolders = strings.Split(Path+":/usr/local/bin:/usr/local/sbin:/etc/init.d:/etc/rc.d/init.d", ":")

// ProgramFolders returns the folders into which programs and init scripts are installed.
func ProgramFolders() []string { return slices.Clone(programFolders) }

// Examine returns why the resource could not start on this node, or would take what somebody else uses. For a file
// system it also returns the UUID, which must be the same on all nodes.
func (n Newcomer) Examine(ctx context.Context, env platform.Env, m Machine) (uuid string, err error) {
	i := slices.IndexFunc(Kinds, func(k Kind) bool { return k.Type == n.Type })
	hasDisk := slices.Contains([]string{"lvm", "fs", "clusterfs"}, n.Type)
	if i < 0 || n.Type == "service" || n.LateDisks && hasDisk || n.LateNetworks && n.Type == "ip" {
		return "", nil
	}
	c, err := Kinds[i].New(m).NewCallFor(env, "validate-all", 0, n.Name, n.Params)
	if err != nil {
		return "", err
	}
	c.Log = func(slog.Level, string) {}
	switch n.Type {
	case "ip":
		err = n.examineAddress(ctx, c, m)
	case "script":
		err = examineScript(c)
	case "ocf":
		err = checkOCFAgent(c)
	case "lvm":
		_, err = ExamineLVM(ctx, env, m, n.Params, n.Nodes)
	case "fs", "clusterfs", "netfs":
		return n.examineMount(ctx, c, mounter{Machine: m, kind: n.Type})
	}
	return "", err
}

// examineScript checks a script that no resource can bring. validate-all is not asked behind a resource that may.
func examineScript(c *Call) error {
	file := c.Param("file")
	info, err := c.Env.FS.Lstat(file)
	if !slices.Contains(programFolders, path.Dir(file)) || err == nil && !info.Mode().IsRegular() {
		return nil // A link may lead to the service's own disk.
	}
	return checkScript(c, file)
}

func (n Newcomer) examineAddress(ctx context.Context, c *Call, m Machine) error {
	a, err := parseAddress(c)
	if err != nil {
		return err
	}
	net, err := m.Net()
	if err != nil {
		return err
	}
	state, err := net.State()
	if err != nil {
		return err
	}
	if n.Active {
		if a.find(c, state) == nil {
			_, _, err = chooseLink(state, a, monitorLink(c))
		}
		return err
	}
	// The cluster's own address answers, of course.
	mustBeFree := checkDuplicate(c) && !slices.Contains(n.Held, a.Addr.String())
	if have := a.find(c, state); have != nil && mustBeFree {
		return fmt.Errorf("%s has the address %v already; choose a free one", state.Link(have.Link).Name, a.Addr)
	}
	l, p, err := chooseLink(state, a, false)
	if err != nil {
		return fmt.Errorf("%w; choose an address in %s", err, networksOf(state, a))
	}
	if isReserved(p) {
		return fmt.Errorf("%v is the first or last address of its network, which no host can have; choose another", p)
	}
	if !mustBeFree {
		return nil
	}
	for range examineProbes {
		// Probe would take the question of another node for a claim.
		owner, err := net.Claimed(ctx, l, a.Addr, examineWait)
		if err != nil {
			return fmt.Errorf("look for %v on other machines: %w", a.Addr, err)
		}
		if owner != "" {
			return fmt.Errorf("the machine %s answers on %v; choose a free address", owner, a.Addr)
		}
	}
	return nil
}

// networksOf names the networks in which this node could have an address of the same family.
func networksOf(state *platform.Network, a address) string {
	var all []string
	for _, have := range state.Addrs {
		ip, text := have.Prefix.Addr(), have.Prefix.Masked().String()
		if ip.Is4() == a.Is4() && ip.IsGlobalUnicast() && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	if all == nil {
		return "a network of the nodes"
	}
	return strings.Join(all, " or ")
}

// isReserved reports whether an IPv4 address stands for its network or for the broadcast.
func isReserved(p netip.Prefix) bool {
	if !p.Addr().Is4() || p.Bits() > 30 {
		return false
	}
	hosts := ^uint32(0) >> p.Bits()
	host := binary.BigEndian.Uint32(p.Addr().AsSlice()) & hosts
	return host == 0 || host == hosts
}

func (n Newcomer) examineMount(ctx context.Context, c *Call, m mounter) (uuid string, err error) {
	mounts, err := Mounts(c)
	if err != nil && !isMissing(err) {
		return "", err
	}
	held := func(point string) bool {
		return slices.ContainsFunc(n.Held, func(h string) bool {
			return path.IsAbs(h) && c.ResolveMountPoint(h, mounts) == point
		})
	}
	point := m.mountPoint(c, mounts)
	if x := MountAt(mounts, point); x != nil && m.kind == "fs" && !held(point) && !n.Active {
		return "", fmt.Errorf("%s is mounted at %s; run umount %[2]s, or choose another mount point", x.Source, point)
	}
	if !m.onDisk(c) {
		return "", nil
	}
	if _, _, link := splitTag(m.source(c)); n.Active && link != "" && c.realPath(link) != link {
		return examineContent(ctx, c, m.kind, c.realPath(link)) // udev's link spares the look at all disks.
	}
	found, err := m.findDisks(ctx, c, NotInstalled)
	switch {
	case Code(err) == NotInstalled && n.OnVolume:
		return "", examineVolume(ctx, c)
	case Code(err) == NotInstalled:
		return "", fmt.Errorf(`%w; all nodes must see the disk, and "lsblk -f" shows what they see`, err)
	case err != nil:
		return "", err
	}
	device, err := m.chooseDisk(c, found)
	if err != nil {
		return "", err
	}
	uuid, err = examineContent(ctx, c, m.kind, device)
	if err != nil || m.kind != "fs" || n.Active {
		return uuid, err
	}
	if i := slices.IndexFunc(mounts, func(x Mount) bool { return c.sameDevice(&x, device) }); i >= 0 {
		if held(mounts[i].Point) {
			return uuid, nil
		}
		return "", fmt.Errorf("%s is mounted at %s; choose another disk, or unmount it", device, mounts[i].Point)
	}
	if slices.Contains(n.Held, c.Param("device")) {
		return uuid, nil
	}
	busy, err := m.checkInUse(c, device)
	if busy {
		err = fmt.Errorf(`%s is in use; "lsblk %[1]s" may show by what`, device)
	}
	return uuid, err
}

// examineVolume checks that a device such as /dev/vg/lv is a logical volume, which need not be active.
func examineVolume(ctx context.Context, c *Call) error {
	parts := strings.Split(c.Param("device"), "/")
	if len(parts) != 4 || parts[1] != "dev" || parts[2] == "mapper" {
		return nil
	}
	o, err := c.Exec(ctx, QueryLimit, "lvs", "--foreign", "--", parts[2]+"/"+parts[3])
	if err == nil && !o.OK() {
		err = fmt.Errorf(`%s is no logical volume; "lvs --foreign" lists them`, c.Param("device"))
	}
	return err
}

// examineContent checks that a device has a file system of the right type, and returns its UUID.
func examineContent(ctx context.Context, c *Call, kind, device string) (uuid string, err error) {
	const nothingFound = 2 // blkid(8), "Exit status"
	o, err := c.Exec(ctx, scanLimit, "blkid", "-p", "-o", "export", device)
	if err != nil {
		return "", err
	}
	if !o.OK() && (o.ExitCode != nothingFound || len(o.Lines()) > 0) {
		return "", fmt.Errorf("read %s with blkid: %s", device, o.Summary())
	}
	tags := map[string]string{}
	for line := range strings.Lines(o.Stdout) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		tags[key] = value
	}
	have, want := tags["TYPE"], c.Param("fstype")
	switch {
	case tags["PTTYPE"] != "" && have == "":
		return "", fmt.Errorf("%s has partitions; name one of them", device)
	case have == "":
		return "", fmt.Errorf("%s has no file system; if it is the right disk, make one with mkfs", device)
	case tags["USAGE"] != "filesystem":
		return "", fmt.Errorf("%s holds %s, which is no file system; name another device", device, have)
	case kind == "clusterfs" && !strings.HasPrefix(have, "gfs"):
		return "", fmt.Errorf("%s holds %s, which only one node may mount; use the resource type fs", device, have)
	case want != "" && want != have && (want != "ext4" || !strings.HasPrefix(have, "ext")):
		return "", fmt.Errorf("%s holds %s, not %s; correct fstype", device, have, want)
	}
	return tags["UUID"], nil
}
