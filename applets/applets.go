// Package applets holds the table of every command in the binary and finds
// the one a command line asks for. The table is the one place to look.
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
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config/sensitive"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// ExitNotFound is the status for a name that is not an applet, as a shell gives
// it for a command that is not found.
const ExitNotFound = 127

// All returns the table sorted by name: the applets of every system and those
// of this one.
func All() []applet.Entry {
	all := slices.Concat(common(), native())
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

// Main runs the applet chosen by argv: by the base name of argv[0], else, for
// a binary with a name that is not an applet (haobox-1.2, a test binary), by
// argv[1]. The name it was called by is what the applet gets as args[0].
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
	sensitive.UseAgentsOf(env.FS)
	err := a.Run(ctx, env, append([]string{name}, argv[1:]...))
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
		return false // Agents are called like this, and have no time to build the tree of commands.
	}
	return haobox.IsCommand(words[0])
}

// base is the last element of a path as a command is called; a login shell's
// leading "-" is dropped.
func base(arg string) string { return strings.TrimPrefix(path.Base(arg), "-") }
