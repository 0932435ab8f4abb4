// Package applet defines an applet, which is one of the commands that the haobox binary runs according to the name by
// which it is called. It is the contract between main, the table of applets and each applet folder. It imports nothing
// of haobox but the interfaces of package platform, because the table imports the applets and the applets import this.
package applet

import (
	"context"
	"slices"

	"github.com/haobox/haobox/platform"
)

// Class says how an applet is run; tests and the install command use it.
type Class int

const (
	// Tool is a command for people and scripts.
	Tool Class = iota
	// Agent is started by a cluster manager for one action, and gives its result in the exit status. It should not
	// fork, and should start within 3 ms.
	Agent
	// Daemon stays until it is told to stop.
	Daemon
)

// String returns "tool", "agent" or "daemon".
func (c Class) String() string {
	switch c {
	case Agent:
		return "agent"
	case Daemon:
		return "daemon"
	}
	return "tool"
}

// Applet is one command of the binary.
type Applet struct {
	// Name is the command's exact name and the name of its folder.
	Name string
	// Section is the manual section of its page: 1, 5 or 8.
	Section int
	Class   Class
	// Summary is one line for listings, without a final stop.
	Summary string
	// Run does the work. args[0] is the name it was called by, without a
	// path; the rest are its arguments. The result is nil for exit status 0,
	// an *exit.Error for a status of the applet's own contract, and any other
	// error for status 1 with the error's text as one line on standard error.
	//
	// Run parses args with package cmdline.
	//
	// The argument --help alone must succeed, and print the help on standard output. The generator of the manual pages
	// and the shell completion have no other list of the options, so the help must keep to this form:
	//
	//   - Each option has a line with blanks, all its spellings, two blanks or a tab, and the description, as in
	//     "   -n, --plug value  the guest".
	//   - Subcommands follow a line "COMMANDS:", one on each line. An empty line ends them, unless the heading of a
	//     group comes next. Each subcommand answers --help in the same way.
	Run func(ctx context.Context, env platform.Env, args []string) error
}

// Group is the heading under which "haobox help" lists an applet.
type Group string

// These are the groups of applets.
const (
	Tools          Group = "Cluster tools"
	Daemons        Group = "Daemons"
	FenceAgents    Group = "Fence agents"
	ResourceAgents Group = "Resource agents"
	ZVM            Group = "z/VM"
	KSYS           Group = "KSYS (PowerHA)"
)

// Groups returns all groups, in the order of the help.
func Groups() []Group { return []Group{Tools, Daemons, FenceAgents, ResourceAgents, ZVM, KSYS} }

// Entry is a row of the table: an applet and where it is found.
type Entry struct {
	*Applet
	// Group is empty only for haobox itself.
	Group Group
	// Aliases are other names it answers to ("startksys.sh", "clurgmgrd").
	Aliases []string
	// Links are the places "haobox node install" puts a symlink: relative to the
	// prefix ("sbin/fence_zvm"), or absolute below the root folder.
	Links []string
}

// Answers reports whether name is the applet's name or one of its aliases.
func (e Entry) Answers(name string) bool {
	return e.Name == name || slices.Contains(e.Aliases, name)
}
