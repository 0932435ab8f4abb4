package confchange

import "time"

// Origin says who has activated a configuration. What is not known is empty.
type Origin struct {
	Time time.Time `json:"time,omitzero"`
	// By is the person, and Node the node that has led the activation.
	By   string `json:"by,omitempty"`
	Node string `json:"node,omitempty"`
	// Command is what the person has run, without secrets.
	Command string `json:"command,omitempty"`
	// Forced says that the person wanted the change whatever the preflight finds, and without a rollback.
	Forced bool `json:"forced,omitempty"`
}

// Revision is a version of the configuration that has been in force.
type Revision struct {
	Version int `json:"version"`
	// Replaces is the version that was in force before it, or 0 if the node has not seen that.
	Replaces int `json:"replaces,omitempty"`
	// From is the config_version of the file that was edited to make it, or 0.
	From int `json:"from,omitempty"`
	Origin
	// Result says why some services did not run with this version, and what was done about it. It is "" if all ran.
	Result string `json:"result,omitempty"`
	// RolledBack says that the next version has taken this one back.
	RolledBack bool `json:"rolled_back,omitempty"`
	// Secrets are the changes and repairs of keys and secrets while this version was in force, the oldest first.
	Secrets []Origin `json:"secrets,omitempty"`
}
