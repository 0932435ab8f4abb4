package resource

import (
	"fmt"
	"strconv"
	"strings"
)

// AttrDiskWarning is the attribute of a service that says from how many percent on its disks count as almost full.
const AttrDiskWarning = "disk_warning"

// defaultDiskWarning is in percent. Our choice: that of most monitoring tools.
const defaultDiskWarning = 90

// ParseDiskWarning reads AttrDiskWarning. 0 turns the warning off. With an error, it returns the default.
func ParseDiskWarning(text string) (percent uint8, err error) {
	if text == "" {
		return defaultDiskWarning, nil
	}
	n, err := strconv.ParseUint(strings.TrimSuffix(text, "%"), 10, 8)
	if err != nil || n > 100 {
		return defaultDiskWarning, fmt.Errorf("'%s' is not a percentage; write 1 to 100, or 0 for no warning", text)
	}
	return uint8(n), nil
}

// DiskWarning returns the percentage in AttrDiskWarning of a node at the top of the tree.
func (n *Node) DiskWarning() uint8 {
	percent, _ := ParseDiskWarning(n.Get(AttrDiskWarning)) // The validator reports it.
	return percent
}
