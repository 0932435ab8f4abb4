//go:build linux

package cmantool

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/version"
)

// options is the getopt string of the original.
const options = "m:n:v:e:2p:c:i:N:t:o:k:F:C:VAPwfqazh?XD::Sd::r::"

// commands of cman_tool(8). prepare is ours, for the boot.
var commands = []string{"join", "prepare", "leave", "kill", "expected", "votes", "version", "wait", "status", "nodes",
	"services", "debug"}

// parse reads the command line. done means that all is said.
func (t *tool) parse(args []string) (done bool, err error) {
	settings, words, err := getopt.Parse(append(cmdline.Options(options), client.FingerprintOption), args)
	if err != nil {
		return true, cmdline.GetoptFault(t.name, err)
	}
	help := false
	t.fingerprints = client.Fingerprints{}
	for _, s := range settings {
		switch s.Name {
		case "V":
			fmt.Fprintf(t.env.Stdout, "cman_tool %s (haobox %s)\n", protocolVersion, version.String())
			return true, nil
		case "help":
			help = true
		case "fingerprint":
			if err := t.fingerprints.Add(s.Value); err != nil {
				return true, t.die("%v", err)
			}
		case "n":
			t.names = append(t.names, s.Value)
		case "F":
			t.format = append(t.format, strings.Split(s.Value, ",")...)
		case "v", "e", "p", "N", "t", "i":
			n, err := strconv.ParseInt(s.Value, 10, 32) // an int of the original
			if err != nil {
				return true, t.die("argument to %s (%s) is not an integer", s.Name, s.Value)
			}
			if n < 0 {
				return true, t.die("argument to %s cannot be negative", s.Name)
			}
			t.numbers[s.Name] = int(n)
		}
		t.set[s.Name] = s.Value
	}
	if err := t.parseWords(words); err != nil {
		return true, err
	}
	if help {
		io.WriteString(t.env.Stdout, helpText(t.command))
		return true, nil
	}
	return false, t.checkOptions()
}

// parseWords reads the operation and its modifiers.
func (t *tool) parseWords(words []string) error {
	for _, w := range words {
		switch {
		case slices.Contains(commands, w) && t.command != "":
			return t.die("can't specify two operations")
		case slices.Contains(commands, w):
			t.command = w
		case w == "remove" && t.command == "leave":
			t.remove = true
		case w == "step" && t.command == "version":
			t.command = w
		case w == "force" && t.command == "leave":
			t.force = true
		default:
			return t.die("unknown option %s", w)
		}
	}
	return nil
}

// checkOptions refuses an incomplete or contradictory command line.
func (t *tool) checkOptions() error {
	switch {
	case t.command == "":
		return t.die("no operation specified")
	case len(t.names) > maxList || len(t.format) > maxList:
		return t.die("at most %d nodes and fields can be given", maxList)
	case t.has("t") && t.command == "join" && !t.has("w") && !t.has("q"):
		return t.die("timeout is only appropriate with wait")
	}
	return nil
}
