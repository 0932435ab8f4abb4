//go:build linux

// Package ricci is ricci(8), the node agent that luci and ccs talk to. It has two
// processes: the listener, and with --worker the one that runs as root. Both are in
// internal/console/ricci/server; here is the command line.
package ricci

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/console/ricci/identity"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/console/ricci/server/machine"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: "ricci", Section: 8, Class: applet.Daemon,
	Summary: "node agent: let luci and ccs configure, start and stop this node",
	Run:     run,
}

const help = `Usage:

ricci [options]
ricci --worker [options]
ricci --fingerprint
ricci --unlock FINGERPRINT
ricci --list-clients | --revoke FINGERPRINT

  -p PORT   listen at this port (11111)
  --listen ADDRESS  listen at this address only
  -u USER   run as this user or user id (ricci), if started by root
  -c        tell the name of the node and the cluster to everybody
  -f        stay in the foreground, log to standard error
  -d        the same
  -F, -s, -x  ignored: options of the original
  --unlock FINGERPRINT  let this new client try the password while strangers guess it
  --worker  be the part that runs as root
  --fingerprint  print the SHA-256 of this node's certificate, which clients ask about
  --for-member TOPIC  check or write the cluster.conf of a member, as fenced does
  --list-clients  print the certificates of the clients that are trusted
  --revoke FINGERPRINT  on this node, no longer trust the one that begins so
  -h        this text
  -V        version
`

// options are the command line.
type options struct {
	machine.Options
	unlock         *string
	worker, listed bool
	revoke         string
}

func run(ctx context.Context, env platform.Env, args []string) error {
	o := options{Options: machine.Options{User: server.User}}
	list := append(cmdline.Options("cdfFhp:u:sxV"), getopt.Option{Name: "worker"}, getopt.Option{Name: "list-clients"},
		getopt.Option{Name: "revoke", Arity: getopt.Required}, getopt.Option{Name: "listen", Arity: getopt.Required})
	list = append(list, getopt.Option{Name: "fingerprint"}, getopt.Option{Name: "for-member", Arity: getopt.Required})
	list = append(list, getopt.Option{Name: "unlock", Arity: getopt.Required})
	settings, words, err := getopt.Parse(list, args[1:])
	if err != nil {
		return cmdline.GetoptFault(args[0], err)
	}
	if len(words) > 0 {
		return exit.Errorf(1, "%s: unknown option %s", args[0], words[0])
	}
	for _, s := range settings {
		if done, err := cmdline.Said(env.Stdout, args[0], help, s); done {
			return err
		}
		switch s.Name {
		case "c":
			o.Announce = true
		case "d", "f":
			o.Foreground = true
		case "p":
			n, err := strconv.ParseUint(s.Value, 10, 16)
			if err != nil || n == 0 {
				return exit.Errorf(1, "%s: -p is %q: it must be a port, 1 to 65535", args[0], s.Value)
			}
			o.Port = uint32(n)
		case "listen":
			o.Address = s.Value
		case "unlock":
			o.unlock = &s.Value
		case "u":
			o.User = s.Value
		case "fingerprint":
			return failed(args[0], fingerprint(env))
		case "for-member":
			return failed(args[0], forMember(ctx, env, s.Value))
		case "worker":
			o.worker = true
		case "list-clients":
			o.listed = true
		case "revoke":
			o.revoke = s.Value
		}
	}
	switch {
	case o.listed:
		err = clients(env)
	case o.revoke != "":
		err = revoke(env, o.revoke)
	case o.unlock != nil:
		err = server.Unlock(env.FS, *o.unlock)
	case o.worker:
		o.Rollout = assemble.Rollout(env)
		return machine.RunWorker(ctx, env, args, o.Options)
	default:
		return machine.RunListener(ctx, env, args, o.Options)
	}
	if err != nil {
		return exit.Errorf(1, "%s: %w", args[0], err)
	}
	return nil
}

// trusted returns the clients and authorities of this node.
func trusted(env platform.Env) ([]trust.Trust, error) {
	all, err := (&server.Clients{FS: env.FS}).List(nil, env.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("list the trusted clients: %w", err)
	}
	return all, nil
}

func clients(env platform.Env) error {
	all, err := trusted(env)
	for _, t := range all {
		from := cmp.Or(strings.Join(t.From, ","), "an unknown address")
		fmt.Fprintf(env.Stdout, "%s %s %q from %s, by %s, term: %s\n",
			t.ID, t.Since.Format(time.DateOnly), t.Who(), from, t.By, t.Term())
	}
	return err
}

func revoke(env platform.Env, fingerprint string) error {
	all, err := trusted(env)
	if err != nil {
		return err
	}
	var ids []string
	for _, t := range all {
		ids = append(ids, t.ID)
	}
	id, err := server.Select(ids, fingerprint)
	if err != nil {
		return fmt.Errorf("--revoke: %w", err)
	}
	if id == "" {
		return fmt.Errorf("no trusted client has the fingerprint %s...: --list-clients shows them", fingerprint)
	}
	return (&server.Clients{FS: env.FS}).Take(nil, env.Clock.Now(), trust.End{ID: id})
}

// fingerprint is --fingerprint.
func fingerprint(env platform.Env) error {
	print, err := identity.NodeFingerprint(env.FS)
	if err == nil {
		_, err = fmt.Fprintln(env.Stdout, print)
	}
	return err
}

// failed gives an error the command's name and status; nil stays nil.
func failed(called string, err error) error {
	if err == nil {
		return nil
	}
	return exit.Errorf(1, "%s: %w", called, err)
}

// forMember is --for-member: it checks or writes the cluster.conf on standard input, and prints the result as JSON.
func forMember(ctx context.Context, env platform.Env, topic string) error {
	if topic != rollout.CheckTopic && topic != rollout.StoreTopic {
		return fmt.Errorf("--for-member is %q: it must be %s or %s", topic, rollout.CheckTopic, rollout.StoreTopic)
	}
	text, err := io.ReadAll(io.LimitReader(env.Stdin, channel.MaxPayload))
	if err != nil {
		return fmt.Errorf("read cluster.conf from standard input: %w", err)
	}
	return json.NewEncoder(env.Stdout).Encode(assemble.Rollout(env).Receive(ctx, topic, text))
}
