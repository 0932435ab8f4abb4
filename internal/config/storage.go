package config

import (
	"time"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// longestStoragePause is the highest max_pause in seconds. Our choice: a HyperSwap takes up to one minute.
const longestStoragePause = 600

// Storage is the element storage.
type Storage struct {
	// MaxPause is how long any disk of any node may stop answering without consequences (docs/adr/0130). Each limit
	// on the silence of a disk is that much longer. It is 0 if the file does not say.
	MaxPause time.Duration
}

// catchUpTime is how long a server gets to answer again after a pause of the storage. Our choice.
const catchUpTime = 15 * time.Second

// PauseTolerance is how long a server may stop answering without consequences (docs/adr/0155). That is as long as a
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
