package api

import "github.com/haobox/haobox/internal/config/confchange"

// ApplyOptions say how a cluster.conf is brought into force.
type ApplyOptions struct {
	// Base is the config_version from which the file was made. If another one is in force, nothing changes. With 0
	// the file replaces whichever is in force.
	Base int `json:"base,omitempty"`
	// Check changes nothing, and only finds out what would change.
	Check bool `json:"check,omitempty"`
	// TryServices has all nodes check the resources that are new or changed, and take their units over: see Trial.
	TryServices bool `json:"try_services,omitempty"`
	// Force goes on although that finds a problem.
	Force bool `json:"force,omitempty"`
	// By is the user who asks, and Reason the command, for the history.
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Progress gets a line for each thing that takes time. It may be nil, and is not called from another machine.
	Progress func(line string) `json:"-"`
}

// Change is what a new cluster.conf has changed, or would change. It contains no secrets.
type Change struct {
	// Changed is false if the file says the same as the one in force.
	Changed bool `json:"changed"`
	// Version is the config_version that is in force afterwards, or would be.
	Version     int                     `json:"version"`
	Differences []confchange.Difference `json:"differences,omitempty"`
	// Interruptions say which services stop or restart.
	Interruptions []string `json:"interruptions,omitempty"`
	// Notes are the other consequences that a person should know.
	Notes []string `json:"notes,omitempty"`
	// Diff has the changed lines of the file with a few around them. Each begins with "+", "-" or a blank.
	Diff []string `json:"diff,omitempty"`
}

// Revision is a version of the configuration that has been in force, with who has activated it.
type Revision = confchange.Revision
