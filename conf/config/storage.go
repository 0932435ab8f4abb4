package config

import (
	"slices"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// hyperSwapTime is how long all disks may stop answering while IBM Z switches to their mirrors.
const hyperSwapTime = time.Minute

// longestStoragePause is the highest max_pause in seconds. Our choice: ten times hyperSwapTime.
const longestStoragePause = 600

// Storage holds the settings of <storage> in cluster.conf.
type Storage struct {
	// MaxPause is how long any disk of any node may stop answering without consequences. Each limit
	// on the silence of a disk is that much longer. It is 0 if the file does not say.
	MaxPause time.Duration
}

// catchUpTime is how long a server gets to answer again after a pause of the storage. Our choice.
const catchUpTime = 15 * time.Second

// PauseTolerance is how long the server of a service may stop answering without consequences. It is at least the token
// timeout, for which a whole node may be silent. It is longer if the server's disk may pause for longer.
func (c *Config) PauseTolerance() time.Duration {
	if c.Storage.MaxPause == 0 {
		return c.Totem.Token
	}
	return max(c.Totem.Token, c.Storage.MaxPause+catchUpTime)
}

// QuorumDiskPause is how long the quorum disk may stop answering without consequences, or 0 if there is none. Unless
// max_pause says otherwise, it outlasts a HyperSwap. But a file that sets a limit of RHEL 6 on the disk's silence
// keeps its meaning.
func (c *Config) QuorumDiskPause() time.Duration {
	switch q := c.Quorumd; {
	case q == nil:
		return 0
	case c.Storage.MaxPause > 0, q.IOTimeout, q.Paranoid, q.MaxErrorCycles > 0:
		return c.Storage.MaxPause
	}
	return hyperSwapTime
}

func decodeStorage(root *xmldoc.Element) Storage {
	pause := reader{root.Child("storage")}.sec("max_pause", 0)
	return Storage{MaxPause: min(max(pause, 0), longestStoragePause*time.Second)}
}

// LosesDisk reports whether a change of the configuration takes a disk away from a service. was and now are its
// resource trees before and after, and either may be nil. Storage that is made for several nodes, such as a clusterfs,
// does not count.
func LosesDisk(was, now *resource.Node) bool {
	kept := exclusiveDisks(now)
	return slices.ContainsFunc(exclusiveDisks(was), func(disk string) bool { return !slices.Contains(kept, disk) })
}

// diskParameters say which storage a resource uses: those of fs, lvm and drbd, and those of similar OCF agents.
var diskParameters = []string{
	"device", "vg_name", "lv_name", "resource",
	"volgrpname", "vgname", "lvname", "drbd_resource", "raiddev", "md_dev", "target", "encrypted_dev", "pool",
}

// exclusiveDisks returns a key for each resource of a tree whose storage only one node may use at a time. The key is
// made of the type and the diskParameters, so it does not depend on the name of the resource.
func exclusiveDisks(top *resource.Node) (disks []string) {
	if top == nil {
		return nil
	}
	top.All(func(x *resource.Node) {
		kind := x.Resource.Rule.Type
		if kind == "ocf" {
			// An OCF agent counts as the built-in type that does the same. One with an invalid name uses no disk,
			// because it never starts.
			agent, _ := resource.ParseOCFAgent(x.Resource.Value("agent"))
			kind = ocfLike[agent.Type]
		}
		if !resource.TraitsOf(kind).SingleWriter {
			return
		}
		key := kind
		for _, name := range diskParameters {
			key += " " + x.Resource.Value(name)
		}
		disks = append(disks, key)
	})
	return disks
}
