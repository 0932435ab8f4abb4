//go:build linux

// This file takes the data of a service from its shared disks to the own disk of one node, the "heir", before the
// service is removed. It runs on the node that has got the command; receive.go is the heir's side.
//
// The shared disks are only read, and the heir's directories change only in the last step. So the service can start
// again at any time, and that merely ends the copy.

package appdata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// These figures estimate how long a copy and its verification take. Our choice: those of modest disks.
const (
	bytesPerSecond = 50 << 20
	filesPerSecond = 1000
)

// Departure is the way of one service's data to its heir.
type Departure struct {
	// Units are those that the cluster starts for the service, in the order of a start.
	Units []string
	// Absent are the nodes that are not members.
	Absent []string

	h       *Handover
	service service
	heir    string
	request ReceiveRequest
	files   int
}

// PlanDeparture checks that a node can take the data and the units of a service. It changes nothing.
func PlanDeparture(ctx context.Context, env platform.Env, conf *config.Config, id, heir string) (*Departure, error) {
	set := conf.Set(resource.Builtin())
	top := set.ByID(id)
	if top == nil {
		return nil, fmt.Errorf("%s has a fault in cluster.conf, so its data cannot be found", id)
	}
	claims := rivals.Claims(set, "")
	d := &Departure{h: &Handover{peers: peersOf(env, conf)}, service: describeService(set, claims, top), heir: heir}
	mounts, err := departingMounts(top)
	if err != nil {
		return nil, err
	}
	for _, c := range claims {
		if c.Own && slices.Equal(c.Services, []string{id}) {
			d.Units = append(d.Units, c.Units[0])
		}
	}
	d.service.SurveyRequest = SurveyRequest{Mounts: mounts, OnlyDisks: true}
	f, err := d.survey(ctx)
	if err != nil {
		return nil, err
	}
	d.Absent, d.request = f.absent, ReceiveRequest{Units: d.Units, Hold: Hold{Service: id, Leader: f.local}}
	if err := d.h.checkIdle(ctx); err != nil { // This also finds a node with a release that cannot take part.
		return nil, fmt.Errorf("ask all nodes whether they can take part: %w", err)
	}
	for _, m := range mounts {
		if err := d.measure(ctx, f, m); err != nil {
			return nil, err
		}
	}
	if _, err := CheckHeir.Call(ctx, d.h.peers.Node(heir), d.request); err != nil {
		return nil, fmt.Errorf("%s cannot take %s: %w", heir, d.service.name, err)
	}
	return d, nil
}

// departingMounts returns the file systems whose data leave with a service, the outer ones first.
func departingMounts(top *resource.Node) (mounts []Mount, err error) {
	top.All(func(x *resource.Node) {
		switch {
		case top.Instances() != 0, top.Resource.Rule.Type != "service", x.Resource.Rule.Type == "promote":
			err = errors.New("it does not keep its data in shared directories")
		case !x.Traits().FileSystem:
			return
		case x.Resource.Rule.Type == "clusterfs", x.Resource.Refs > 1, resource.IsYes(x.Get("no_unmount")):
			err = fmt.Errorf("%s may stay mounted without it", x.Get("mountpoint"))
		}
	})
	if err != nil {
		return nil, fmt.Errorf("--data-to is not possible for %s, because %w", top.Resource.Name(), err)
	}
	mounts = slices.DeleteFunc(mountsOf(top), func(m Mount) bool { return m.Params["fstype"] == "tmpfs" })
	slices.SortStableFunc(mounts, func(a, b Mount) int { return len(a.Dir) - len(b.Dir) })
	return mounts, nil
}

// survey asks the nodes which of them use the disks. It fails if some node may do so unseen.
func (d *Departure) survey(ctx context.Context) (facts, error) {
	f, _ := d.h.survey(ctx, d.service) // Its error is also in f.doubt.
	if slices.Contains(f.absent, d.heir) {
		return f, fmt.Errorf("%s is offline; choose another node for --data-to", d.heir)
	}
	return f, f.doubt
}

// measure adds a mount to the request, with its size.
func (d *Departure) measure(ctx context.Context, f facts, m Mount) error {
	node, asked := d.heir, m
	if users := f.where(func(r Report) bool { return r.Folders[m.Dir].DiskInUse }); len(users) > 0 {
		node, asked.Live = users[0].Node, true
	}
	disk, err := Inspect.Call(ctx, d.h.peers.Node(node), asked)
	if err != nil {
		return fmt.Errorf("find the size of %s on %s: %w", m.Dir, node, err)
	}
	d.request.Parcels = append(d.request.Parcels, Parcel{Mount: m, Bytes: disk.Bytes})
	d.files += disk.Files
	return nil
}

// Describe returns a line for each copy, such as "copy /srv (4 KiB) from LABEL=shop to the own disk of n1".
func (d *Departure) Describe() (lines []string) {
	for _, p := range d.request.Parcels {
		lines = append(lines, fmt.Sprintf("copy %s (%s) from %s to the own disk of %s",
			p.Dir, size(p.Bytes), p.Source(), d.heir))
	}
	return lines
}

// Estimate returns about how long the copies take.
func (d *Departure) Estimate() time.Duration {
	seconds := uint64(d.files) / filesPerSecond
	for _, p := range d.request.Parcels {
		seconds += p.Bytes / bytesPerSecond
	}
	return time.Duration(seconds) * time.Second
}

// checkFree fails if some node may be using one of the disks.
func (d *Departure) checkFree(ctx context.Context) error {
	f, err := d.survey(ctx)
	for _, m := range d.service.Mounts {
		users := f.where(func(r Report) bool { return r.Folders[m.Dir].DiskInUse })
		if len(users) > 0 {
			return fmt.Errorf("%s is in use on %s", m.Source(), names(users))
		}
	}
	return err
}

// Fetch copies the data to a hidden place on the heir, and verifies it. The service must be stopped.
func (d *Departure) Fetch(ctx context.Context, progress func(string)) error {
	if err := d.checkFree(ctx); err != nil {
		return err
	}
	parcels, err := Fetch.Run(ctx, d.h.peers.Node(d.heir), d.request, rpc.Dialog{Progress: progress})
	if err == nil {
		d.request.Parcels = parcels
	}
	return err
}

// Install puts the copies in place, unless the service has written to its disks since Fetch. From now on, it must not
// start again. The result says what was done.
func (d *Departure) Install(ctx context.Context) ([]string, error) {
	if err := d.checkFree(ctx); err != nil {
		return nil, err
	}
	return Install.Call(ctx, d.h.peers.Node(d.heir), d.request)
}

// Discard deletes what Fetch has copied. If that fails, the next Fetch does.
func (d *Departure) Discard(ctx context.Context) {
	_, _ = DropCopies.Call(ctx, d.h.peers.Node(d.heir), d.request)
}

// HandUnitsOver starts the units on the heir, and disables them on the other nodes, whose files are stale. The service
// must have left the configuration.
func (d *Departure) HandUnitsOver(ctx context.Context, progress func(string)) (err error) {
	if d.Units == nil {
		return nil
	}
	units := phrase.Names(d.Units)
	others := slices.DeleteFunc(d.h.allNodes(), func(name string) bool { return name == d.heir })
	for _, r := range peer.CallMembers(ctx, d.h.peers, others, SwitchUnits, UnitsRequest{Units: d.Units}) {
		advice := fmt.Sprintf(`%s may start on %s with stale files; run "%s" there`,
			units, r.Node, systemctlLine("disable", d.Units))
		switch {
		case errors.Is(r.Err, cluster.ErrNotMember) && slices.Contains(d.Absent, r.Node): // The user has forced this.
			progress("warning: " + advice)
		case r.Err != nil:
			err = errors.Join(err, fmt.Errorf("%w; %s", r.Err, advice))
		default:
			progress(fmt.Sprintf("disabled %s on %s, whose files are stale", units, r.Node))
		}
	}
	_, failure := SwitchUnits.Call(ctx, d.h.peers.Node(d.heir), UnitsRequest{Units: d.Units, On: true})
	if failure != nil {
		return errors.Join(err, fmt.Errorf(`%s has the data, but: %w; fix that, and run "%s" there`,
			d.heir, failure, systemctlLine("enable", d.Units)))
	}
	progress(fmt.Sprintf("enabled and started %s on %s", units, d.heir))
	return err
}
