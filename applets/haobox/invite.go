package haobox

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/cman"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/console/ricci/identity"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

const (
	// inviteFor is how long an invitation is valid.
	inviteFor = time.Hour
	// startLimit bounds systemctl: corosync needs seconds.
	startLimit = 5 * time.Minute
)

// invite is "haobox invite": a token with which one node joins once.
func (t tool) invite() *cli.Command {
	return &cli.Command{
		Name:      "invite",
		Usage:     "let a new node join this cluster once, without a password",
		UsageText: "haobox invite [--valid DURATION] [--from ADDRESS|any] NODE",
		Description: "NODE is in cluster.conf already. The command to type there goes to standard error, " +
			"the token that it asks for to standard output.",
		Flags: []cli.Flag{&cli.DurationFlag{Name: "valid", Usage: "for how long", Value: inviteFor},
			&cli.StringFlag{Name: "from", Usage: "the address from which NODE comes if it is behind NAT, or any"}},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return cmdline.UsageError(c, errors.New("invite takes the name of one node"), true)
			}
			conf, err := t.clusterConf(config.File(t.env.Getenv))
			if err != nil {
				return cmdline.Fail("haobox invite: %v", err)
			}
			node := c.Args().First()
			if conf.Node(node) == nil {
				return cmdline.Fail("haobox invite: node %s is not in cluster %s: add it with \"ccs_tool addnode\" "+
					"and activate that with \"cman_tool version -r\"", node, conf.Name)
			}
			host, err := t.env.Hostname()
			if err != nil {
				return cmdline.Fail("haobox invite: ask for the host name: %v", err)
			}
			host = cmp.Or(conf.LocalNode(host), host)
			guest, err := t.guest(c.Context, conf.Node(node), c.String("from"))
			if err != nil {
				return cmdline.Fail("haobox invite: %v", err)
			}
			i, err := server.Invite(t.env, conf, guest, c.Duration("valid"))
			if err != nil {
				return cmdline.Fail("haobox invite: %v", err)
			}
			fmt.Fprintf(t.env.Stderr,
				"On %s, run this command, and paste the token when it asks:\n\n  haobox join %s\n\n", node, host)
			return cmdline.Print(t.env.Stdout, i.String()+"\n")
		},
	}
}

// guest says who may use an invitation. from is the option, which replaces the node's own addresses.
func (t tool) guest(ctx context.Context, node *config.Node, from string) (server.Guest, error) {
	g := server.Guest{Node: node.Name, By: cmp.Or(t.env.Getenv("SUDO_USER"), identity.Account())}
	names := namesOf(node)
	if from == "any" {
		return g, nil
	} else if from != "" {
		names = []string{from}
	}
	g.From = t.addressesOf(ctx, names...)
	if len(g.From) == 0 {
		return g, fmt.Errorf("found no address of %s: add it to /etc/hosts, or give --from", names[0])
	}
	return g, nil
}

func namesOf(n *config.Node) []string {
	if n.AltName != nil {
		return []string{n.Name, n.AltName.Name}
	}
	return []string{n.Name}
}

// addressesOf returns the addresses of those names that have some, in the form that ricci notes.
func (t tool) addressesOf(ctx context.Context, names ...string) (all []string) {
	for _, name := range names {
		found, _ := host.Addresses(ctx, t.env.Runner, name)
		for _, a := range found {
			all = append(all, a.Unmap().WithZone("").String())
		}
	}
	return all
}

func (t tool) clusterConf(file string) (*config.Config, error) {
	text, err := config.Read(t.env.FS, file)
	if err != nil {
		return nil, err
	}
	doc, err := config.Parse(file, text)
	if err != nil {
		return nil, err
	}
	return config.Decode(doc), nil
}

// join is "haobox join": this node gets what it needs from the one that invited it.
func (t tool) join() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "make this machine a node of the cluster that invited it",
		UsageText: "haobox join [--no-start] HOST",
		Description: "Asks for the token of \"haobox invite\", fetches cluster.conf and corosync's key from HOST, " +
			"enables the cluster at boot, and starts it.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "no-start", Usage: "only fetch the files"},
			&cli.UintFlag{Name: "port", Usage: "that of ricci on HOST", Value: ricci.Port},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 { // a token here would be in the list of processes
				return cmdline.UsageError(c,
					errors.New("join takes the name of one host, and reads the token from standard input"), true)
			}
			token, err := new(prompt.Prompter).Secret(c.Context, t.env, "token")
			if err != nil {
				return cmdline.Fail("haobox join: read the token that \"haobox invite\" printed: %v", err)
			}
			i, err := ricci.ParseInvitation(token)
			if err != nil {
				return exit.Errorf(cmdline.ExitUsage, "haobox join: %v", err)
			}
			vars, err := client.Redeem(c.Context, c.Args().First(), int(c.Uint("port")), i, netip.Addr{})
			// the route to HOST may begin at another address than the node's
			for _, own := range vars.Strings("from") {
				if a, bad := netip.ParseAddr(own); bad == nil && err != nil {
					if again, fault := client.Redeem(c.Context, c.Args().First(), int(c.Uint("port")), i, a); fault == nil {
						vars, err = again, nil
					}
				}
			}
			if err == nil {
				err = t.settle(c.Context, vars)
			}
			if err != nil {
				return cmdline.Fail("haobox join: %v", err)
			}
			if c.Bool("no-start") {
				return cmdline.Print(t.env.Stdout,
					"this node can join now: systemctl enable --now haobox-cluster.target\n")
			}
			var out bytes.Buffer
			res, err := t.env.Runner.Run(c.Context,
				platform.Cmd{Path: "systemctl",
					Args:   []string{"systemctl", "enable", "--now", "haobox-cluster.target"},
					Stdout: &out, Stderr: &out, Limit: startLimit})
			if err == nil && !res.OK() {
				err = errors.New(strings.Join(strings.Fields(out.String()), " "))
			}
			if err != nil {
				return cmdline.Fail("haobox join: this node has its files, but the cluster does not start: %v", err)
			}
			return cmdline.Print(t.env.Stdout, "this node joins the cluster; \"haobox status\" shows it\n")
		},
	}
}

// settle writes the files of a node.
func (t tool) settle(ctx context.Context, vars ricci.Vars) error {
	e := vars.XML("cluster.conf")
	key, err := base64.StdEncoding.DecodeString(vars.String("key"))
	if e == nil || err != nil {
		return errors.New("the answer has no cluster.conf: update haobox there")
	}
	doc := xmldoc.New(config.Path, e.Clone())
	conf := config.Decode(doc)
	if err := t.isNode(ctx, conf, vars.String("node")); err != nil {
		return err
	}
	file := config.File(t.env.Getenv)
	switch old, err := t.clusterConf(file); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case old.Name != conf.Name:
		return fmt.Errorf("this machine belongs to cluster %s: remove %s to let it join %s", old.Name, file, conf.Name)
	}
	write := func(name string, text []byte, dir, mode fs.FileMode) error {
		if err := t.env.FS.MkdirAll(path.Dir(name), dir); err != nil {
			return err
		}
		return t.env.FS.WriteFile(name, text, mode)
	}
	if len(key) > 0 {
		name, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		if err := write(name, key, 0o755, 0o400); err != nil {
			return err
		}
	}
	var named secrets.All
	_ = json.Unmarshal([]byte(vars.String("secrets")), &named) // an older release has none
	if _, err := secrets.Merge(t.env.FS, named, nil); err != nil {
		return err
	}
	return write(file, doc.Bytes(), 0o750, 0o640)
}

// isNode refuses a machine that is not the node that was invited. cman_tool finds its
// node in the same way.
func (t tool) isNode(ctx context.Context, conf *config.Config, invited string) error {
	hostname, err := t.env.Hostname()
	if err != nil {
		return fmt.Errorf("ask for the host name: %w", err)
	}
	var all []string
	for _, n := range conf.Nodes {
		all = append(all, n.Name)
	}
	local, _ := cman.FindLocal(all, cman.Names{Host: hostname, Local: host.Local(),
		Reverse: func(a netip.Addr) []string { return host.Names(ctx, a) },
		Lookup: func(name string) []netip.Addr {
			found, _ := host.Addresses(ctx, t.env.Runner, name) // no answer is not an address
			return found
		}})
	if local != invited {
		return fmt.Errorf("node %s was invited, and this machine, %s, is not that node: "+
			"go to the right machine, or correct the host name or /etc/hosts; then invite again", invited, hostname)
	}
	return nil
}
