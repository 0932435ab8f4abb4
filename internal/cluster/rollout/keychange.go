package rollout

import (
	"fmt"

	"github.com/haobox/haobox/internal/config/corosyncconf"
)

// KeyChange is the result of NewKey.
type KeyChange struct {
	// Switched is how many nodes use the new key. It is 0 if no cluster runs, and only the file was written.
	Switched int `json:"switched"`
	// Absent are the nodes that need a copy of the key before they start.
	Absent []string `json:"absent,omitempty"`
}

// Report says in whole lines what was done, and what is left to do.
func (c KeyChange) Report() string {
	var text string
	switch c.Switched {
	case 0:
		text = "made " + corosyncconf.KeyPath + "; copy it to all nodes, mode 0400, before you start them\n"
	case 1:
		text = "this node uses a new key now\n"
	default:
		text = fmt.Sprintf("%d nodes use a new key now\n", c.Switched)
	}
	for _, node := range c.Absent {
		text += fmt.Sprintf("copy %s to %s before it starts, mode 0400\n", corosyncconf.KeyPath, node)
	}
	return text
}
