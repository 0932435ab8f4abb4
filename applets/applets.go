// Package applets holds the table of all commands in the haobox binary, and finds the one that a command line asks
// for. As in BusyBox, such a command is called an applet.
package applets

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/conf/sensitive"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// ExitNotFound is the status for a name that is not an applet, as a shell gives
// it for a command that is not found.
const ExitNotFound = 127

// All returns the table sorted by name. It has the portable applets, those for this operating system, and those of the
// features.
func All() []applet.Entry {
	UseFeatures()
	all := slices.Concat(common(), native())
	for _, f := range features {
		all = append(all, f.Applets...)
	}
	slices.SortFunc(all, func(a, b applet.Entry) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Find returns the applet with the given name or alias.
func Find(name string) (*applet.Applet, bool) {
	for _, e := range All() {
		if e.Answers(name) {
			return e.Applet, true
		}
	}
	return nil, false
}

// Main runs the applet that argv asks for, and passes it the name by which it was called as args[0]. It takes the
// first of these:
//
//  1. The applet that argv[0] names, as through a symlink, unless that is haobox itself.
//  2. The applet that argv[1] names, as in "haobox clustat", unless that is a command of haobox.
//  3. haobox, if the name of the binary begins with that, as "haobox-1.2" does.
func Main(ctx context.Context, env platform.Env, argv []string) error {
	if len(argv) == 0 {
		return exit.Errorf(ExitNotFound, "haobox: called without a name; call it as haobox or as an applet")
	}
	name := base(argv[0])
	a, ok := Find(name)
	calledAsApplet := ok && a.Name != haobox.Name
	if !calledAsApplet && len(argv) > 1 {
		if inner, found := Find(base(argv[1])); found && !isHaoboxCommand(inner, argv[1:]) {
			a, ok = inner, true
			argv = argv[1:]
			name = base(argv[0])
		}
	}
	if !ok && strings.HasPrefix(name, haobox.Name) {
		a, ok = Find(haobox.Name)
	}
	if !ok {
		return exit.Errorf(ExitNotFound, "%s: no applet of this name; 'haobox --list' lists the applets", name)
	}
	// Let the installed agents' metadata say which of their parameters are secrets.
	sensitive.UseAgentsOf(env.FS)
	err := a.Run(ctx, env, append([]string{name}, argv[1:]...))
	// If a command-line tool lacks a permission and the user is not root, add that advice and keep the exit status.
	toolWasDenied := a.Class == applet.Tool && errors.Is(err, fs.ErrPermission)
	if toolWasDenied && localnode.CheckRoot(env) != nil {
		return exit.Errorf(exit.Status(err, io.Discard), "%w; %s", err, localnode.RootAdvice)
	}
	return err
}

// isHaoboxCommand reports whether words, whose first is a name of the applet a, are a command of haobox instead. For
// example, "service" is both an alias of the resource agent service.sh and a command. "haobox service list" means the
// command; the alias reaches the agent only through a symlink of that name.
func isHaoboxCommand(a *applet.Applet, words []string) bool {
	noSubcommand := len(words) == 1 || strings.HasPrefix(words[1], "-")
	if a.Name == words[0] && noSubcommand {
		// This is how agents are called. They must start fast, and IsCommand would build the whole tree of commands.
		return false
	}
	return Haobox().IsCommand(words[0])
}

// base is the last element of a path as a command is called; a login shell's
// leading "-" is dropped.
func base(arg string) string { return strings.TrimPrefix(path.Base(arg), "-") }
