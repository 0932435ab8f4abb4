//go:build linux

// Package luci is luci(8), the web console. The console is in applets/luci; here is the command line.
package luci

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/applets/luci/lucihost"
	"github.com/haobox/haobox/applets/luci/lucistate"
	"github.com/haobox/haobox/applets/luci/sysaccount"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: "luci", Section: 8, Class: applet.Daemon,
	Summary: "web console: watch, configure and operate many clusters",
	Run:     run,
}

const help = `Usage:

luci [options]
luci [options] --set-password USER [--admin]
luci [options] --unlock USER
luci [options] --grant|--revoke USER|group:NAME|oidc-group:NAME PERMISSION ...
luci [--state DIR] --add-token USER | --list-tokens | --revoke-token ID
luci [options] --add-cluster [NODE=]HOST[:PORT] ...
luci [--state DIR] [--passphrase-file FILE] --backup FILE | --restore FILE

On a node, "haobox cluster luci enable" sets up luci for that cluster.

{{options .Flags 2 21}}`

// options maps the name of each option that was given, or that has a default, to its value.
type options map[string]string

func (o options) has(name string) bool { _, ok := o[name]; return ok }

func run(ctx context.Context, env platform.Env, args []string) error {
	o := options{"listen": lucihost.DefaultListen, "state": lucistate.Default, "idle": luci.DefaultIdle.String()}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: help,
		Flags: append(o.flags(), cmdline.HelpFlag("-h, --help", "show help"),
			cmdline.SuiteVersionFlag(args[0])),
		Action: func(c *cli.Context) error {
			return dispatch(ctx, env, o, c.LocalFlagNames(), c.Args().Slice())
		},
	}, args)
}

// flags returns flags that store their values in o. Only --fingerprint adds up when it is repeated.
func (o options) flags() []cli.Flag {
	option := func(name, arg, usage string) cli.Flag {
		return &cmdline.FuncFlag{Name: name, Arg: arg, Usage: usage, Set: cmdline.NeverFails(func(value string) {
			if name == "fingerprint" && o.has(name) {
				value = o[name] + "," + value
			}
			o[name] = value
		})}
	}
	return []cli.Flag{
		option("listen", "ADDRESS", "serve HTTPS on this [HOST]:PORT (default: :8084)"),
		option("cert-names", "NAMES", "additional comma-separated names for luci's own certificate"),
		option("state", "DIR", "keep users, clusters and certificates here (default: /var/lib/luci)"),
		option("idle", "TIME", "log out sessions that are idle for this long (default: 15m)"),
		option("trusted-proxy", "CIDR,...", "trust the X-Forwarded headers of these reverse proxies"),
		option("unlock", "USER", "print a login link for a user who is locked out by password guessing"),
		option("set-password", "USER", "add a user or change a password; prompts for the password"),
		option("admin", "", "with --set-password: make the user an administrator"),
		option("grant", "WHO", "grant permissions: admin, a role, or CLUSTER.PERMISSION"),
		option("revoke", "WHO", "revoke permissions"),
		option("add-token", "USER", "create and print an API token"),
		option("token-name", "TEXT", "with --add-token: a description of the token"),
		option("token-days", "DAYS", "with --add-token: how many days the token is valid (default: 90)"),
		option("token-limit", "ROLE", "with --add-token: limit the token to viewer, operator, owner or auditor"),
		option("list-tokens", "", "list the tokens of all users"),
		option("revoke-token", "ID", "revoke a token"),
		option("setup-pam", "", "authenticate system accounts with PAM, including LDAP and SSSD"),
		option("oidc-issuer", "URL", "offer a login with this OpenID Connect provider"),
		option("oidc-client-id", "ID", "luci's client ID at the provider"),
		option("oidc-secret-file", "FILE", "the file that contains luci's client secret"),
		option("oidc-redirect-url", "URL", "https://HOST[:PORT]/login/oidc/callback"),
		option("oidc-ca", "FILE", "trust only these CAs for the provider"),
		option("oidc-scopes", "LIST", "request these scopes in addition to openid (default: profile)"),
		// The leading blanks align this description with the next one, whose option is longer.
		option("oidc-name-claim", "NAME", "  the claim with a user's name (default: preferred_username)"),
		option("oidc-groups-claim", "NAME", "the claim with a user's groups (default: groups)"),
		option("add-cluster", "", "add the cluster of these nodes; prompts for ricci's password"),
		option("fingerprint", "[NODE=]SHA256", "with --add-cluster: accept only these certificates"),
		option("backup", "FILE", "back up luci's data to this file; - is standard output"),
		option("restore", "FILE", "restore luci's data from this backup; - is standard input"),
		option("passphrase-file", "FILE", "read the backup's passphrase from this file"),
		option("no-encryption", "", "with --backup: write a plain archive, which gives root on all nodes"),
		option("check-password", "", "check a system password for luci; systemd runs this"),
	}
}

// dispatch refuses options that do not fit together, and runs the command that they ask for. given are the names of
// the options on the command line, and words are its operands. Only --grant, --revoke and --add-cluster take operands.
func dispatch(ctx context.Context, env platform.Env, o options, given, words []string) (err error) {
	tokenErr := checkTokenOptions(o, given)
	mayAddCluster := len(words) > 0 && !o.has("set-password")
	switch {
	case tokenErr != nil:
		err = tokenErr
	case o.has("backup") || o.has("restore"):
		err = backUpOrRestore(ctx, env, o, given, words)
	case o.has("passphrase-file") || o.has("no-encryption"):
		err = errors.New("--passphrase-file and --no-encryption need --backup or --restore")
	case o.has("admin") && !o.has("set-password"):
		err = errors.New("--admin needs --set-password")
	case o.has("fingerprint") && !o.has("add-cluster"):
		err = errors.New("--fingerprint needs --add-cluster")
	case o.has("add-cluster") && !mayAddCluster:
		err = errors.New("--add-cluster needs the nodes of the cluster, and no other command")
	case o.has("grant") || o.has("revoke"):
		err = changeRights(ctx, env, o, words)
	case !o.has("add-cluster") && len(words) > 0:
		err = fmt.Errorf("unexpected argument %q; see luci --help", words[0])
	case o.has("setup-pam"):
		err = sysaccount.SetupPAM(ctx, env)
	case o.has("check-password"):
		err = sysaccount.AnswerQuestion(ctx, env)
	default:
		err = openAndRun(ctx, env, o, words)
	}
	if err != nil {
		return exit.Errorf(1, "luci: %w", err)
	}
	return nil
}

// changeRights is --grant and --revoke. words are the permissions.
func changeRights(ctx context.Context, env platform.Env, o options, words []string) error {
	onlyCommand := o.has("grant") != o.has("revoke") && !o.has("set-password") && !o.has("add-cluster")
	if len(words) == 0 || !onlyCommand {
		return errors.New("--grant and --revoke need permissions, and no other command")
	}
	return openAndRun(ctx, env, o, words)
}

// openAndRun opens the state directory, and runs a command on it. Without a command, it serves the web console.
func openAndRun(ctx context.Context, env platform.Env, o options, words []string) error {
	idle, err := time.ParseDuration(o["idle"])
	if err != nil || idle <= 0 {
		return fmt.Errorf("--idle is %q; use a time such as 15m or 8h", o["idle"])
	}
	proxies, err := gate.ParseProxies(o["trusted-proxy"])
	if err != nil {
		return fmt.Errorf("--trusted-proxy: %w", err)
	}
	server, release, err := lucihost.Open(luci.Options{Env: env, Dir: o["state"], Idle: idle, Proxies: proxies})
	if err != nil {
		return err
	}
	defer release()
	if server.OIDC, err = o.provider(env); err != nil {
		return err
	}
	switch {
	case o.has("grant") || o.has("revoke"):
		who := cmp.Or(o["grant"], o["revoke"]) // changeRights has checked that only one of them is given.
		return server.Grant(who, words, o.has("grant"))
	case o.has("set-password"):
		password, err := new(prompt.Prompter).Secret(ctx, env, "New password for "+o["set-password"])
		if err != nil {
			return fmt.Errorf("read the password: %w", err)
		}
		return server.SetPassword(o["set-password"], password, o.has("admin"))
	case slices.ContainsFunc(tokenCommands, o.has):
		return manageTokens(ctx, env, server, o)
	case o.has("unlock"):
		return unlock(env, server, o["unlock"])
	case o.has("add-cluster"):
		return addCluster(ctx, env, server, o, words)
	}
	return lucihost.Serve(ctx, server, o["listen"], o["cert-names"])
}

func unlock(env platform.Env, server *luci.Server, user string) error {
	link, err := server.Unlock(user)
	if err == nil {
		fmt.Fprintf(env.Stdout, "Within %.0f minutes, %s can open this path at luci's address and log in:\n%s\n",
			luci.UnlockLifetime.Minutes(), user, link)
	}
	return err
}

// addCluster is --add-cluster. Each word has the form [NODE=]HOST[:PORT].
func addCluster(ctx context.Context, env platform.Env, server *luci.Server, o options, words []string) error {
	var nodes []luci.Node
	for _, word := range words {
		name, address, named := strings.Cut(word, "=")
		if !named {
			name, address = "", word
		}
		n := luci.Node{Host: address, Port: ricci.Port}
		if host, port, err := net.SplitHostPort(address); err == nil {
			n.Host = host
			number, _ := strconv.ParseUint(port, 10, 32) // What is not a number becomes 0.
			n.Port = int(number)
		}
		n.Name = cmp.Or(name, n.Host)
		if n.Port < 1 || n.Port > math.MaxUint16 {
			return fmt.Errorf("add the cluster: %s: the port must be from 1 to %d", n.Name, math.MaxUint16)
		}
		nodes = append(nodes, n)
	}
	questions := new(prompt.Prompter)
	given := client.Fingerprints{}
	if o.has("fingerprint") {
		if err := given.Add(o["fingerprint"]); err != nil {
			return fmt.Errorf("add the cluster: %w", err)
		}
	}
	// Pin fills in the Fingerprint of each node first, so that the password goes only to confirmed certificates.
	if err := lucihost.Pin(ctx, server, given, questions, nodes); err != nil {
		return fmt.Errorf("add the cluster: %w", err)
	}
	password, err := questions.Secret(ctx, env, "Password of the user ricci")
	if err != nil {
		return fmt.Errorf("read the password: %w", err)
	}
	name, err := server.Import(ctx, nodes, password)
	if err != nil {
		return fmt.Errorf("add the cluster: %w", err)
	}
	fmt.Fprintf(env.Stdout, "Added cluster %s with these certificates (SHA-256):\n", name)
	for _, n := range nodes {
		fmt.Fprintf(env.Stdout, "%s %s\n", n.Fingerprint, n.Name)
	}
	return nil
}

// backUpOrRestore copies the state directory to a file, or back. given and words are as for dispatch.
func backUpOrRestore(ctx context.Context, env platform.Env, o options, given, words []string) error {
	name, do, errFormat := "backup", lucistate.Backup, "back up %s to %s: %w"
	if !o.has(name) {
		name, do, errFormat = "restore", lucistate.Restore, "restore %s from %s: %w"
	}
	allowed := []string{name, "state", "passphrase-file", "no-encryption"}
	otherOptions := slices.ContainsFunc(given, func(option string) bool { return !slices.Contains(allowed, option) })
	oneFile := o[name] != "" && len(words) == 0
	if !oneFile || otherOptions {
		return fmt.Errorf("--%s takes one file, and no option except --state and those for its encryption", name)
	}
	dir, err := filepath.Abs(o["state"])
	file := o[name]
	if err == nil && file != "-" {
		file, err = filepath.Abs(file)
	}
	env.Log = env.Log.With(platform.AppletKey, "luci")
	protection := passphrase.Source{FS: env.FS, None: o.has("no-encryption"), Typed: proc.IsTerminal(env.Stdin)}
	if err == nil && o.has("passphrase-file") {
		protection.File, err = filepath.Abs(o["passphrase-file"])
	}
	if o["restore"] != "-" { // Otherwise standard input has the backup.
		questions := new(prompt.Prompter)
		protection.Ask = func(what string) (string, error) { return questions.Verbatim(ctx, env, what) }
	}
	if err == nil {
		err = do(env, dir, file, protection)
	}
	if err != nil {
		return fmt.Errorf(errFormat, dir, file, err)
	}
	return nil
}
