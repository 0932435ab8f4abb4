package api

// DiskStatus is the answer to GET /v1/status of qdiskd, the daemon of the quorum disk.
type DiskStatus struct {
	// Node is the id of this node.
	Node int `json:"node"`
	// Master is the id of the disk's master, or 0.
	Master int `json:"master"`
	// Successor is the id of the member to which the master's role is moving, or 0.
	Successor int `json:"successor,omitempty"`
	// Unreachable says that this node has lost its path to the disk. Master, Visible and Quorate are then old.
	Unreachable bool `json:"unreachable,omitempty"`
	// Erased says that the disk has lost its content.
	Erased bool `json:"erased,omitempty"`
	// State is this node's state on the disk, such as "Running".
	State string `json:"state"`
	// Vote says that the disk votes on this node.
	Vote bool `json:"vote"`
	// NextInLine says that the disk would vote on this node if the master were gone.
	NextInLine bool `json:"next_in_line"`
	// Abandoned are the ids of the members that have fallen silent on the disk, and cannot have its votes. It is empty
	// unless the disk votes on this node.
	Abandoned []int `json:"abandoned,omitempty"`
	// Votes is how many votes the disk has.
	Votes int `json:"votes"`
	// Score is the sum of the heuristics that pass.
	Score int `json:"score"`
	// MaxScore is the sum of all heuristics.
	MaxScore int `json:"max_score"`
	// Needed is the least Score with which the node may get the disk's votes.
	Needed int `json:"needed_score"`
	// Visible are the ids of the nodes whose heartbeats are on the disk.
	Visible []int `json:"visible"`
	// Unfenceable are the ids of the members that fence_qdisk could not fence now, mostly for lack of a watchdog.
	Unfenceable []int `json:"unfenceable,omitempty"`
	// NotExempt are the ids of the members that their watchdogs would reset if they lost both the disk and quorum.
	// Maintenance mode empties the list, except for a node that cannot write to the disk or runs an older release.
	NotExempt []int `json:"not_exempt,omitempty"`
	// Unwatched are the ids of the members that do not report whether clients can reach them. They know no
	// network interface for their clients.
	Unwatched []int `json:"unwatched,omitempty"`
	// LinkOnly are the ids of the members that can tell only by their network links whether clients can reach them,
	// because no router answers now.
	LinkOnly []int `json:"link_only,omitempty"`
	// Routed are the ids of the members that a router has answered before. If it stops answering, such a member
	// counts as unreachable for clients.
	Routed []int `json:"routed,omitempty"`
	// Quorate are the ids of the nodes in the master's part of the cluster.
	Quorate []int `json:"quorate"`
	// Device is the path of the disk.
	Device string `json:"device"`
	// Label is the label of the disk, or "".
	Label string `json:"label,omitempty"`
	// BadCycles counts the cycles in a row that had an error.
	BadCycles int `json:"bad_cycles"`
	// LastRead is how long ago the disk was read, in seconds.
	LastRead float64 `json:"last_read_seconds"`
	// LastWrite is how long ago the disk was written, in seconds.
	LastWrite float64 `json:"last_write_seconds"`
	// Watchdog is the timeout of the watchdog in seconds, or 0 if none is armed.
	Watchdog float64 `json:"watchdog_seconds"`
	// Heuristics are in the order of cluster.conf.
	Heuristics []Heuristic `json:"heuristics"`
	// Pending are the attributes of quorumd that wait for a restart of qdiskd.
	Pending []string `json:"pending,omitempty"`
}

// Heuristic is the state of one heuristic of the quorum disk: a program that tests whether the node is fit.
type Heuristic struct {
	// Program is the command line, without passwords.
	Program string `json:"program"`
	// Score is what the heuristic counts while it is up.
	Score int `json:"score"`
	// Up says that the heuristic passes.
	Up bool `json:"up"`
	// Misses counts its failures in a row.
	Misses int `json:"misses"`
	// TKO is how many misses take it down.
	TKO int `json:"tko"`
	// Running says that its program runs now.
	Running bool `json:"running"`
}

// DiskDebug is the answer to POST /v1/debug.
type DiskDebug struct {
	// Debug says that qdiskd writes debug lines now.
	Debug bool `json:"debug"`
}

// DiskFence is the request of POST /v1/fence and POST /v1/fence/check of qdiskd.
type DiskFence struct {
	// Node is the name of the victim in cluster.conf.
	Node string `json:"node"`
}
