package service

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/internal/util/rpc"
)

// growingNode stands for a node's part in Grow. The system tests of package storage have the real disks.
type growingNode struct {
	layout storage.Layout
	// sees is the size of the disk after a rescan, in MiB. With 0, the rescan fails.
	sees uint64
	down bool
	// did has its calls that change something.
	did []string
}

func (n *growingNode) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	if n.down {
		return rpc.Reply{}, rpc.Unreachable(errors.New("no route to host"))
	}
	return rpc.Table{
		GetLayout.Handle(func(context.Context, DiskRequest) (storage.Layout, error) { return n.layout, nil }),
		RescanDisks.Handle(func(context.Context, DiskRequest) ([]storage.SharedDisk, error) {
			n.did = append(n.did, "rescan")
			if n.sees == 0 {
				return nil, errors.New("multipathd has failed")
			}
			return []storage.SharedDisk{{Device: "/dev/sdb", Size: n.sees << 20}}, nil
		}),
		GrowMounted.Handle(func(_ context.Context, in DiskRequest) (storage.Layout, error) {
			n.did = append(n.did, fmt.Sprint("grow ", in.Extension.To>>20))
			n.layout.Size, n.layout.DeviceSize = in.Agreed[0].Size, in.Agreed[0].Size
			return n.layout, nil
		}),
	}.Call(ctx, r, progress)
}

func TestGrow(t *testing.T) {
	t.Parallel()
	const grows, onlyRescans = "rescan, grow 0", "rescan"
	for name, c := range map[string]struct {
		in       Growth
		group    string
		declines bool
		// owner is what n1 sees after its rescan, and other is n2.
		owner     uint64
		other     growingNode
		says, did string
	}{
		"all agree":       {owner: 96, other: growingNode{sees: 96}, says: "grown by 32 MiB to 96 MiB", did: grows},
		"nothing to grow": {owner: 64, other: growingNode{sees: 64}, says: "nothing to grow", did: grows},
		"a dry run":       {in: Growth{Check: true}, says: "again on n1, n2"},
		"no consent":      {declines: true, says: "Grow /srv?"},
		"a node sees less": {in: Growth{Force: true}, owner: 96, other: growingNode{sees: 64},
			says: "32 MiB smaller on n2 than on n1", did: onlyRescans},
		"the owner sees less": {owner: 64, other: growingNode{sees: 96},
			says: "32 MiB smaller on n1 than on n2", did: onlyRescans},
		"a rescan fails": {in: Growth{Force: true}, owner: 96, says: "on n2: multipathd has failed"},
		"a node is down": {owner: 96, other: growingNode{down: true}, says: "add --force"},
		"forced": {in: Growth{Force: true}, owner: 96, other: growingNode{down: true},
			says: "Not rescanned: n2", did: grows},
		"a size without LVM": {in: Growth{Size: "1G"}, says: "only for a logical volume"},
		"LVM without a size": {group: "vg", says: "--size all"},
		"a smaller volume":   {in: Growth{Size: "32M"}, group: "vg", says: "write --size +32M"},
		"not a size":         {in: Growth{Size: "-5G"}, group: "vg", says: "not a size"},
		"no unit":            {in: Growth{Size: "500"}, group: "vg", says: "not a size"},
		"an addition": {in: Growth{Size: "+1.5g"}, group: "vg", owner: 96, other: growingNode{sees: 96},
			says: "has grown", did: "rescan, grow 1600"},
	} {
		owner := &growingNode{sees: c.owner, layout: storage.Layout{
			Type: "xfs", Device: "/dev/sdb", Size: 64 << 20, DeviceSize: 64 << 20, Group: c.group,
		}}
		g := grower{
			Growth: c.in, owner: "n1", others: []string{"n2"},
			disk: storage.FileSystem{Params: map[string]string{"mountpoint": "/srv/"}},
			node: func(name string) rpc.Endpoint { return map[string]*growingNode{"n1": owner, "n2": &c.other}[name] },
		}
		table := rpc.Table{Grow.Handle(func(ctx context.Context, _ Growth) (Grown, error) { return g.run(ctx) })}
		out, err := Grow.Run(t.Context(), table, c.in, rpc.Dialog{Answers: rpc.Answers{Yes: !c.declines}})
		if said := fmt.Sprint(out.Plan, out.Summary, err); !strings.Contains(said, c.says) {
			t.Errorf("%s: says %s, want %q", name, said, c.says)
		}
		if did := strings.Join(owner.did, ", "); did != c.did {
			t.Errorf("%s: the owner has done %q, want %q", name, did, c.did)
		}
		if want := err == nil && c.owner == 96; out.Changed != want {
			t.Errorf("%s: changed is %v", name, out.Changed)
		}
	}
}
