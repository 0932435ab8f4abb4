// This file has the connection to the cluster. With --server, the commands act on a cluster behind luci (the web
// console), and never on this machine.

package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/luci/remote"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// coreNeeds has the commands of the core that need less than root on a node.
var coreNeeds = map[string]Needs{
	"help": NeedsNothing, "version": NeedsNothing,
	"config check": NeedsFiles, "config corosync": NeedsFiles, "config explain": NeedsFiles,
	"config migrate": NeedsFiles, "fence zvm-setup": NeedsFiles, "node install": NeedsFiles,
	"node uninstall": NeedsFiles, "quorum disk show": NeedsFiles,
}

// connection leads to the cluster on which a command acts: that of this machine, or with --server one behind luci.
// The commands are built before the options are parsed, so all copies of a connection share one server, which
// chooseServer fills in just before the action runs.
type connection struct {
	terminal
	server *server
	// yes answers the questions of an operation as --yes does.
	yes bool
}

// server is what the options before the command say about luci.
type server struct {
	// given has the values of the options by their names.
	given map[string]string
	// remote has the commands that accept --server.
	remote []*cli.Command
	// needs says by a command's name what it and its subcommands need.
	needs map[string]Needs
	// cluster is nil unless the command runs with a server. It has not been contacted until opened is true.
	cluster *remote.Cluster
	opened  bool
}

// serverOptions are the options for luci. An environment variable stands in for an option that is not given.
var serverOptions = []struct{ name, variable, usage string }{
	{"server", "HAOBOX_SERVER", "run the command through luci at this `URL`, with the token in HAOBOX_TOKEN"},
	{"cluster", "HAOBOX_CLUSTER", "with --server: the `NAME` of the cluster, if luci manages several"},
	{"token-file", "HAOBOX_TOKEN_FILE", "with --server: read the token from this `FILE`"},
	{"fingerprint", "HAOBOX_FINGERPRINT", "with --server: trust the certificate with this `SHA256` fingerprint"},
	{"ca-file", "HAOBOX_CA_FILE", "with --server: trust only the CAs in this `FILE`"},
}

var errNotRemote = errors.New("this does not work through luci; run it on a node, without --server and HAOBOX_SERVER")

// remote declares that a command and its subcommands reach the cluster only through the function call, and returns the
// command. Any other command may act on this machine, so it refuses --server before it runs.
func (cn connection) remote(command *cli.Command) *cli.Command {
	cn.server.remote = append(cn.server.remote, command)
	for _, sub := range command.Subcommands {
		cn.remote(sub)
	}
	return command
}

// offerServer adds the options for luci to app, and makes each command obey or refuse them. Without them, a command
// acts on this node, and so refuses a user who is not root.
func (cn connection) offerServer(app *cli.App) {
	for _, o := range serverOptions {
		remember := func(_ *cli.Context, value string) error {
			cn.server.given[o.name] = value
			return nil
		}
		app.Flags = append(app.Flags, &cli.StringFlag{Name: o.name, Usage: o.usage, Action: remember})
	}
	cn.guardCommands("", NeedsNode, app.Commands)
}

// guardCommands applies guardAction to commands and to all their subcommands. prefix has the names of the commands
// above them, each followed by a space, and above is what those need.
func (cn connection) guardCommands(prefix string, above Needs, commands []*cli.Command) {
	for _, command := range commands {
		name := prefix + command.Name
		needs := cmp.Or(cn.server.needs[name], above)
		cn.guardCommands(name+" ", needs, command.Subcommands)
		if command.Action != nil {
			isRemote := slices.Contains(cn.server.remote, command)
			command.Action = cn.guardAction(needs, isRemote, command.Action)
		}
	}
}

// guardAction returns an action that first chooses the server, or checks the user if there is none.
func (cn connection) guardAction(needs Needs, isRemote bool, action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := cn.chooseServer(needs, isRemote); err != nil {
			return usage(c, "%w", err)
		}
		if cn.server.cluster != nil {
			defer cn.server.cluster.Close()
		} else if err := localnode.CheckRoot(cn.env); err != nil && needs == NeedsNode {
			return failed(c, err)
		}
		return action(c)
	}
}

// chooseServer sets cn.server.cluster if the options or the environment name a server.
func (cn connection) chooseServer(needs Needs, isRemote bool) error {
	values := map[string]string{}
	for _, o := range serverOptions {
		value, given := cn.server.given[o.name]
		if given && value == "" { // A script with an empty variable must not act on its own machine.
			return fmt.Errorf("--%s is empty", o.name)
		}
		values[o.name] = cmp.Or(value, cn.env.Getenv(o.variable))
	}
	switch {
	case values["server"] == "" && len(cn.server.given) > 0:
		return errors.New("the options before the command need --server URL")
	case values["server"] == "" || needs == NeedsNothing:
		return nil
	case !isRemote:
		return errNotRemote
	}
	token, err := cn.readOption(values["token-file"])
	if err != nil {
		return fmt.Errorf("read the token: %w", err)
	}
	o := remote.Options{URL: values["server"], Cluster: values["cluster"], Fingerprint: values["fingerprint"]}
	if token == nil {
		token = []byte(cn.env.Getenv("HAOBOX_TOKEN"))
	}
	o.Token = strings.TrimSpace(platform.Text(token))
	if o.Token == "" {
		return errors.New("--server needs a token in HAOBOX_TOKEN or --token-file; create one on luci's Tokens page")
	}
	if o.CA, err = cn.readOption(values["ca-file"]); err != nil {
		return fmt.Errorf("read the CA certificates: %w", err)
	}
	cn.server.cluster, err = remote.New(o)
	return err
}

// readOption returns the content of the file that an option names, or nil if it names none.
func (cn connection) readOption(file string) ([]byte, error) {
	if file == "" {
		return nil, nil
	}
	file, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}
	text, err := platform.ReadFileAtMost(cn.env.FS, file, sizelimit.Certificates)
	return append([]byte{}, text...), err // An empty file must not give nil, which means that there is no file.
}

// applyOptions say who changes the configuration, for the history. The reason is the command with its first argument.
func (cn connection) applyOptions(c *cli.Context) api.ApplyOptions {
	words := append([]string{c.Command.HelpName}, c.Args().First())
	return api.ApplyOptions{
		By: cn.requester(), Reason: strings.TrimSpace(strings.Join(words, " ")), Force: c.Bool("force"),
	}
}

// requester returns the name of the person who runs the command, for the log.
func (cn connection) requester() string {
	if cn.server.opened {
		return cn.server.cluster.User
	}
	return localnode.Person(cn.env)
}
