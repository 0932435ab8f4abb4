package cib

import "cmp"

// oldNames has the former name of each cluster property that Pacemaker 3.0.2 has renamed (its ChangeLog).
var oldNames = map[string]string{
	"fencing-enabled":          "stonith-enabled",
	"fencing-action":           "stonith-action",
	"fencing-timeout":          "stonith-timeout",
	"fencing-watchdog-timeout": "stonith-watchdog-timeout",
	"fencing-max-attempts":     "stonith-max-attempts",
	"fencing-reaction":         "fence-reaction",
	"stop-removed-resources":   "stop-orphan-resources",
	"cancel-removed-actions":   "stop-orphan-actions",
}

// OldName returns the name that a cluster property had before Pacemaker 3.0.2. Other names stay as they are.
func OldName(name string) string { return cmp.Or(oldNames[name], name) }

// Property returns a cluster property, under either of its names. As in Pacemaker, the new name wins. The result
// is the zero Value if the property is not set.
func (c *CIB) Property(name string) (found Value) {
	oldName := OldName(name)
	for _, v := range c.Properties.Effective() {
		if OldName(v.Name) != oldName {
			continue
		}
		isFirst, hasNewName := found.Name == "", v.Name != oldName
		if isFirst || hasNewName {
			found = v
		}
	}
	return found
}
