//go:build linux

package luci

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/applets/luci/webapi"
	"github.com/haobox/haobox/platform"
)

var (
	// tokenCommands are the options that manage the tokens of luci's API.
	tokenCommands = []string{"add-token", "list-tokens", "revoke-token"}
	// tokenDetails are the options that describe the token of --add-token.
	tokenDetails = []string{"token-name", "token-days", "token-limit"}
)

// checkTokenOptions refuses combinations of options in which one would be ignored. given has the names of the options
// on the command line.
func checkTokenOptions(o options, given []string) error {
	if slices.ContainsFunc(tokenDetails, o.has) && !o.has("add-token") {
		return errors.New("--token-name, --token-days and --token-limit need --add-token")
	}
	// A token command must stand alone, except for its details and for --state, which names luci's data directory.
	commands := slices.DeleteFunc(slices.Clone(given), func(name string) bool {
		return name == "state" || slices.Contains(tokenDetails, name)
	})
	if slices.ContainsFunc(tokenCommands, o.has) && len(commands) > 1 {
		return errors.New("--add-token, --list-tokens and --revoke-token take no other command")
	}
	return nil
}

// manageTokens carries out --revoke-token, --list-tokens, or else --add-token. The caller has seen one of them.
func manageTokens(ctx context.Context, env platform.Env, server *luci.Server, o options) error {
	switch {
	case o.has("revoke-token"):
		return server.RevokeToken(o["revoke-token"])
	case o.has("list-tokens"):
		table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "ID\tUSER\tLIMIT\tEXPIRES\tNAME")
		for _, t := range server.Tokens() {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n",
				t.ID, t.User, cmp.Or(t.Limit, "none"), t.Expires.Format(time.DateOnly), t.Name)
		}
		return table.Flush()
	}
	in := webapi.TokenRequest{Name: cmp.Or(o["token-name"], "command line"), Limit: o["token-limit"]}
	if o.has("token-days") {
		var err error
		in.Days, err = strconv.Atoi(o["token-days"])
		if err != nil || in.Days < 1 {
			return fmt.Errorf("--token-days is %q; use a number of days", o["token-days"])
		}
	}
	made, err := server.AddToken(ctx, o["add-token"], in)
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stderr, "Token %s is valid until %s. luci cannot show it again.\n",
		made.Token.ID, made.Token.Expires.Format(time.DateOnly))
	_, err = fmt.Fprintln(env.Stdout, made.Secret)
	return err
}
