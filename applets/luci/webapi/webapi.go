// Package webapi has the JSON types that luci's API adds to those of package api. luci serves them, package remote
// uses them, and their comments are the descriptions in conf/openapi.json.
//
// A tag "form" names the field of luci's page that gets the value. A tag "enum" lists the values that are allowed.
package webapi

import (
	"encoding/json"
	"time"

	"github.com/haobox/haobox/internal/util/rpc"
)

// Prefix begins the path of each operation.
const Prefix = "/api/v1"

// Stream is the media type that a client accepts to get the progress of an operation of the node API, as rpc.Line.
const Stream = "application/jsonl"

// These are the kinds of errors. A node may report others.
const (
	Invalid     = rpc.Invalid
	Forbidden   = rpc.Forbidden
	Failed      = rpc.Failed
	Unconfirmed = rpc.Unconfirmed

	Unauthorized rpc.Code = "unauthorized"
	NotFound     rpc.Code = "not_found"
	Outdated     rpc.Code = "outdated"
	TooMany      rpc.Code = "too_many"
	Unavailable  rpc.Code = "unavailable"
	Unknown      rpc.Code = "unknown"
)

// CallOptions are the parameters in the address of an operation of the node API.
type CallOptions struct {
	// On is the node that is to carry out the operation. Without it, luci chooses one.
	On string `json:"on,omitempty"`
	// Call is a random word of the client, by which operation.interrupt can refer to this request.
	Call string `json:"call,omitempty"`
	rpc.Answers
}

// Error is the body of each answer whose status is 400 or more.
type Error struct {
	// Kind is invalid, unauthorized, forbidden, not_found, failed, outdated, unconfirmed, too_many, unavailable,
	// unknown or unsupported. Treat any other like failed.
	Kind rpc.Code `json:"kind"`
	// Text says what has gone wrong, and what to do.
	Text string `json:"text"`
	// Notices say what else a page would have shown.
	Notices []Notice `json:"notices,omitempty"`
	// Question is what a node asks. To agree, repeat the request with its ID in the parameter "confirmed".
	Question *rpc.Question `json:"question,omitempty"`
	// Output is what an operation has returned although it has failed.
	Output json.RawMessage `json:"output,omitempty"`
}

func (e *Error) Error() string { return e.Text }

// Notice is a sentence for people.
type Notice struct {
	// Level is good, idle, busy, unknown or bad.
	Level string `json:"level"`
	Text  string `json:"text"`
}

// Outcome is the answer to an action. With the status 200 the action is done. With 202 some of its tasks still run.
type Outcome struct {
	Notices []Notice `json:"notices,omitempty"`
	// Running are the IDs of the tasks that have not ended within five minutes.
	Running []string `json:"running,omitempty"`
}

// Confirmation is a part of each request whose page asks before it acts.
type Confirmation struct {
	// Confirm answers the page's question with yes. Without it, such a request gets the status 428 and the warning.
	Confirm bool `json:"confirm,omitempty" form:"confirmed"`
}

// About describes luci and the token of the request.
type About struct {
	// Release is the version of luci's haobox.
	Release string `json:"release"`
	Token   Token  `json:"token"`
}

// Search selects entries of a list.
type Search struct {
	// Words must all occur in an entry, in any case.
	Words string `json:"words,omitempty"`
}

// Token describes a token.
type Token struct {
	// ID names the token. It opens nothing.
	ID   string `json:"id"`
	Name string `json:"name"`
	User string `json:"user"`
	// Limit is the role beyond which the token has no rights. Without it, the token has all rights of its user.
	Limit   string    `json:"limit,omitempty" enum:"viewer,operator,owner,auditor"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	// Parent is the ID of the token that has made this one. It ends with that one.
	Parent string `json:"parent,omitempty"`
}

// TokenRequest asks for a token of the same user.
type TokenRequest struct {
	// Name says what the token is for.
	Name string `json:"name"`
	// Days is how long it lasts: 90 if it is missing, 366 at most, and never longer than the token that asks.
	Days  int    `json:"days,omitempty"`
	Limit string `json:"limit,omitempty" enum:"viewer,operator,owner,auditor"`
}

// NewToken is a token with its secret.
type NewToken struct {
	Token Token `json:"token"`
	// Secret goes after "Authorization: Bearer". luci cannot show it again.
	Secret string `json:"secret"`
}

// ByID names a token.
type ByID struct {
	ID string `json:"id" form:"id"`
	Confirmation
}

// Preferences changes the settings of the token's user. What is missing stays as it is.
type Preferences struct {
	// Theme is light, dark, or "" to follow the system.
	Theme  *string `json:"theme,omitempty" form:"theme"`
	Expert *bool   `json:"expert,omitempty" form:"expert"`
	// Password is a new password, and needs CurrentPassword. It ends all logins and tokens of the user.
	Password        string `json:"password,omitempty" form:"password"`
	CurrentPassword string `json:"current_password,omitempty" form:"current"`
}

// User is a user or a group of luci.
type User struct {
	Name string `json:"name"`
	// Login says how the user logs in.
	Login  string `json:"login"`
	Locked bool   `json:"locked"`
	// Permissions are in the words of "luci --grant".
	Permissions []string `json:"permissions"`
}

// NewUser adds a user.
type NewUser struct {
	Name string `json:"name" form:"name"`
	// Password is kept by luci. Without it, the system account of this name is used.
	Password string `json:"password,omitempty" form:"password"`
}

// NewGroup adds a group.
type NewGroup struct {
	Name string `json:"name" form:"name"`
	// Kind is "group:" for a group of the system, which is the default, or "oidc-group:".
	Kind string `json:"kind,omitempty" form:"kind"`
}

// UserChange changes an account. What is missing stays as it is.
type UserChange struct {
	Password string `json:"password,omitempty" form:"password"`
	Locked   *bool  `json:"locked,omitempty" form:"locked"`
}

// Permissions are in the words of "luci --grant": admin, create_cluster, import_cluster, a role, or
// CLUSTER.PERMISSION.
type Permissions struct {
	Permissions []string `json:"permissions"`
}

// Login is a browser that is logged in.
type Login struct {
	ID    string    `json:"id"`
	User  string    `json:"user"`
	From  string    `json:"from"`
	By    string    `json:"by"`
	Since time.Time `json:"since"`
}

// LoginEnd ends logins.
type LoginEnd struct {
	User string `json:"user" form:"user"`
	// ID is one login. Without it, all logins of the user end.
	ID string `json:"id,omitempty" form:"login"`
}

// AuditQuery selects actions of the audit log, newest first.
type AuditQuery struct {
	Search
	// User is who has asked, or whom somebody has failed to log in as.
	User    string `json:"user,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Object is the whole name of something that the action mentions, such as a service, a node or a user.
	Object string `json:"object,omitempty"`
	Result string `json:"result,omitempty" enum:"running,done,refused,unknown,failed"`
	// Since and Until bound when the action began, and both count. Each is a time of RFC 3339, or else a day or a
	// minute in luci's zone: 2026-03-01, 2026-03-01 14:30.
	Since string `json:"since,omitempty"`
	Until string `json:"until,omitempty"`
	// Skip leaves out so many of the newest. An answer has 1,000 at most.
	Skip int `json:"skip,omitempty"`
}

// ClusterSummary is a cluster in the list of clusters.
type ClusterSummary struct {
	Name string `json:"name"`
	// Level is good, busy, unknown or bad.
	Level string `json:"level"`
	// Status is "Quorate", "Not Quorate" or "Unknown".
	Status          string `json:"status"`
	Nodes           int    `json:"nodes"`
	NodesJoined     int    `json:"nodes_joined"`
	Services        int    `json:"services"`
	ServicesRunning int    `json:"services_running"`
	// Problems include those between luci and the nodes.
	Problems []Notice `json:"problems,omitempty"`
}

// Host is a machine with ricci.
type Host struct {
	// Name is the node's name in cluster.conf.
	Name string `json:"name"`
	// Host is the address of its ricci, if that is not Name.
	Host string `json:"host,omitempty"`
	// Port is 11111 if it is missing.
	Port int `json:"port,omitempty"`
	// Fingerprint is what "ricci --fingerprint" prints there. Unless it is right, no password is sent, and the
	// answer has the status 428 and the fingerprints that luci has seen.
	Fingerprint string `json:"fingerprint"`
	// Password is that of the user ricci.
	Password string `json:"password"`
}

// Hosts are machines that luci is to talk to.
type Hosts struct {
	Nodes []Host `json:"nodes" form:"-"`
}

// Setup makes nodes of machines.
type Setup struct {
	Hosts
	// Packages is download to update installed packages too. The default is local.
	Packages      string `json:"packages,omitempty" form:"download_pkgs" enum:"local,download"`
	Reboot        bool   `json:"reboot,omitempty" form:"reboot_nodes"`
	OpenFirewall  bool   `json:"open_firewall,omitempty" form:"open_firewall"`
	SharedStorage bool   `json:"shared_storage,omitempty" form:"shared_storage"`
}

// NewCluster creates a cluster.
type NewCluster struct {
	Name string `json:"name" form:"cluster_name"`
	Setup
}

// Contact is what luci knows about the ricci of a node.
type Contact struct {
	Name        string `json:"name"`
	Host        string `json:"host"`
	Port        int    `json:"port"`
	Fingerprint string `json:"fingerprint"`
	// Error says why the node does not answer. The fields below are then missing.
	Error          string    `json:"error,omitempty"`
	Release        string    `json:"release,omitempty"`
	Booted         time.Time `json:"booted,omitzero"`
	ConfigVersion  int       `json:"config_version,omitempty"`
	RunningVersion int       `json:"running_version,omitempty"`
}

// Daemon is a daemon of a node.
type Daemon struct {
	Name    string `json:"name"`
	Running bool   `json:"running"`
	// Enabled says that it starts at boot.
	Enabled bool `json:"enabled"`
}

// Task is something that a node works on, or has failed at. One that has succeeded is no longer listed.
type Task struct {
	ID    string    `json:"id"`
	Title string    `json:"title"`
	User  string    `json:"user"`
	Node  string    `json:"node"`
	Began time.Time `json:"began"`
	// Step is what the node does now, or has failed at.
	Step  string `json:"step"`
	Error string `json:"error,omitempty"`
}

// TaskID names a task.
type TaskID struct {
	ID string `json:"id" form:"task"`
	Confirmation
}

// Forcing overrides the cluster's preflight. It needs the permission to configure.
type Forcing struct {
	// Force goes on despite the preflight, and does not roll back a change that fails.
	Force bool `json:"force,omitempty" form:"force"`
}

// NewNodes adds nodes to a cluster.
type NewNodes struct {
	Setup
	NodeOptions
}

// NodeOptions are those of "haobox join". They are for a single node that is added.
type NodeOptions struct {
	// Guest is the node's name at the fence device.
	Guest string `json:"guest,omitempty" form:"guest"`
	// AltNames are its names on further rings, with spaces between them.
	AltNames string `json:"altnames,omitempty" form:"altnames"`
	// FenceOptions are those that differ from the other nodes, as KEY=VALUE with spaces between them.
	FenceOptions string `json:"fence_options,omitempty" form:"fence_options"`
	Forcing
}

// SetupRetry goes on with setups that have failed. With other choices, they begin again.
type SetupRetry struct {
	// Node is one node. Without it, all are meant.
	Node          string `json:"node,omitempty" form:"name"`
	Packages      string `json:"packages,omitempty" form:"download_pkgs" enum:"local,download"`
	Reboot        *bool  `json:"reboot,omitempty" form:"reboot_nodes"`
	OpenFirewall  *bool  `json:"open_firewall,omitempty" form:"open_firewall"`
	SharedStorage *bool  `json:"shared_storage,omitempty" form:"shared_storage"`
	NodeOptions
}
