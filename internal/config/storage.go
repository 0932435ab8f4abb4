package config

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// longestStoragePause is the highest max_pause in seconds. Our choice: a HyperSwap takes up to one minute.
const longestStoragePause = 600

// Storage is the element storage.
type Storage struct {
	// MaxPause is how long any disk of any node may stop answering without consequences. Each limit
	// on the silence of a disk is that much longer. It is 0 if the file does not say.
	MaxPause time.Duration
}

// catchUpTime is how long a server gets to answer again after a pause of the storage. Our choice.
const catchUpTime = 15 * time.Second

// PauseTolerance is how long a server may stop answering without consequences. That is as long as a
// whole node may, the token timeout, or else as long as its disk may.
func (c *Config) PauseTolerance() time.Duration {
	if c.Storage.MaxPause == 0 {
		return c.Totem.Token
	}
	return max(c.Totem.Token, c.Storage.MaxPause+catchUpTime)
}

func decodeStorage(root *xmldoc.Element) Storage {
	pause := reader{root.Child("storage")}.sec("max_pause", 0)
	return Storage{MaxPause: min(max(pause, 0), longestStoragePause*time.Second)}
}

// LosesDisk reports whether a service has storage in the tree was that it lacks in now. Either may be nil. Storage
// that is made for several nodes, such as a clusterfs, does not count.
func LosesDisk(was, now *resource.Node) bool {
	kept := exclusiveDisks(now)
	return slices.ContainsFunc(exclusiveDisks(was), func(disk string) bool { return !slices.Contains(kept, disk) })
}

// diskParameters say which storage a resource uses: those of fs, lvm and drbd, and those of the agents in ocfLike.
var diskParameters = []string{
	"device", "vg_name", "lv_name", "resource",
	"volgrpname", "vgname", "lvname", "drbd_resource", "raiddev", "md_dev", "target", "encrypted_dev", "pool",
}

func exclusiveDisks(top *resource.Node) (disks []string) {
	if top == nil {
		return nil
	}
	top.All(func(x *resource.Node) {
		kind := x.Resource.Rule.Type
		if kind == "ocf" {
			agent, _ := resource.ParseOCFAgent(x.Resource.Value("agent")) // A bad one never starts.
			kind = ocfLike[agent.Type]
		}
		if !resource.TraitsOf(kind).SingleWriter {
			return
		}
		for _, name := range diskParameters {
			kind += " " + x.Resource.Value(name)
		}
		disks = append(disks, kind)
	})
	return disks
}
