//go:build linux

package cmantool

import (
	"strings"

	"github.com/urfave/cli/v2"
)

// The help has a paragraph for each command, and that of a command only its own.
const (
	helpHead      = "Usage:\n\ncman_tool COMMAND [options]\n\n"
	helpParagraph = "  {{printf `%-17s` .Name}}{{.Usage}}\n{{.Description}}\n"
	helpFoot      = "Options of all commands:\n    -h, -?           show help; " +
		"also --help\n    -V               print the version\n"
	help        = helpHead + "{{range .Commands}}" + helpParagraph + "{{end}}" + helpFoot
	commandHelp = helpHead + helpParagraph + helpFoot
)

// commands returns the commands of cman_tool(8); prepare and retry are ours, for the boot. All of
// them accept all options, and each describes those that mean something to it.
func commands(action cli.ActionFunc) []*cli.Command {
	command := func(name, usage, options string) *cli.Command {
		return &cli.Command{
			Name: name, Usage: usage, Description: strings.TrimPrefix(options, "\n"), Action: action,
			CustomHelpTemplate: commandHelp, HideHelpCommand: true,
		}
	}
	return []*cli.Command{
		command("join", "generate corosync.conf from cluster.conf, and start corosync", `
    -n NAME          the name of this node in cluster.conf
    -c NAME          the name of the cluster
    -N ID            the id of this node
    -v VOTES         the votes of this node
    -e VOTES         the expected votes of the cluster
    -2               let one of two nodes have quorum; needs -e 1
    -p PORT          the UDP port
    -k FILE          the key file
    -D MODE          if cluster.conf is invalid: -Dfail, -Dwarn or -Dnone
    -w               wait until the node is a member
    -q               wait until the cluster is quorate
    -t SECONDS       how long to wait
    -m ADDR          ignored; multicast is no longer used
    -C MODULE        ignored
    -o NAME          ignored
    -i ID            ignored
    -A               ignored
    -P               ignored
    -z               ignored
    -X               not supported: corosync 3 needs a list of nodes
`),
		command("prepare", "generate corosync.conf as join does; used at boot", ""),
		command("retry", "repeat a start that has failed, and send an alert; used at boot", ""),
		command("leave", "leave the cluster, and stop corosync cleanly", `
    remove           lower the quorum of the remaining nodes
    force            leave even if a client refuses
    check            do not leave; only warn if the others would lose quorum
    -w               keep trying while a client refuses
    -t SECONDS       how long to wait
`),
		command("kill", "make corosync exit immediately on other nodes", `
    -n NAME          the node to kill; may be repeated
`),
		command("expected", "change the expected votes of the cluster", `
    -e VOTES         the new number of expected votes
`),
		command("votes", "change the votes of a node", `
    -v VOTES         the new number of votes
    -n NAME          the node to change (default: this node)
`),
		command("version", "show the version of the running configuration", `
    -r               activate the new cluster.conf; an attached version is ignored
    -S               do not run ccs_sync first
    --fingerprint [HOST=]SHA256  for ccs_sync: accept this ricci certificate
    -D MODE          if cluster.conf is invalid: -Dfail, -Dwarn or -Dnone
`),
		command("wait", "wait until the node is a member", `
    -q               wait until the cluster is quorate
    -t SECONDS       how long to wait
`),
		command("status", "show the cluster and this node", ""),
		command("nodes", "show all nodes", `
    -a               also show the addresses
    -n NAME          show only this node; may be repeated
    -F FIELDS        print only these fields: id,name,type,addr,votes,exp,state
`),
		command("services", "show the fence domain", ""),
		command("debug", "turn corosync's debug messages on or off", `
    -d MASK          -d0 turns them off, and any other number on
    -f               ignored
`),
	}
}
