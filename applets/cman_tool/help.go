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
	helpFoot      = "Options of all commands:\n    -h, -?           this help; also --help\n" +
		"    -V               the version\n"
	help        = helpHead + "{{range .Commands}}" + helpParagraph + "{{end}}" + helpFoot
	commandHelp = helpHead + helpParagraph + helpFoot
)

// commands returns the commands of cman_tool(8); prepare is ours, for the boot. All of them
// accept all options, and each describes those that mean something to it.
func commands(action cli.ActionFunc) []*cli.Command {
	command := func(name, usage, options string) *cli.Command {
		return &cli.Command{
			Name: name, Usage: usage, Description: strings.TrimPrefix(options, "\n"), Action: action,
			CustomHelpTemplate: commandHelp, HideHelpCommand: true,
		}
	}
	return []*cli.Command{
		command("join", "make corosync's configuration from cluster.conf and start it", `
    -n NAME          the name of this node in cluster.conf
    -c NAME          the name of the cluster
    -N ID            the id of this node
    -v VOTES         the votes of this node
    -e VOTES         the expected votes of the cluster
    -2               one vote makes quorum in a cluster of two; needs -e 1
    -p PORT          the UDP port
    -k FILE          the key file
    -D MODE          attached: fail, warn or none on a bad cluster.conf
    -w               wait until the node is a member
    -q               wait until the cluster is quorate
    -t SECONDS       limit of the waiting
    -m ADDR          accepted; multicast is no longer used
    -C MODULE        accepted
    -o NAME          accepted
    -i ID            accepted
    -A               accepted
    -P               accepted
    -z               accepted
    -X               refused: corosync 3 needs a list of nodes
`),
		command("prepare", "make corosync's configuration as join does, at a boot", ""),
		command("leave", "stop corosync in order", `
    remove           lower the quorum of the others
    force            go even if a client refuses
    -w               keep trying while a client refuses
    -t SECONDS       limit of the waiting
`),
		command("kill", "make corosync of other nodes end at once", `
    -n NAME          the node; may be repeated
`),
		command("expected", "change the expected votes of the cluster", `
    -e VOTES         the new number
`),
		command("votes", "change the votes of a node", `
    -v VOTES         the new number
    -n NAME          the node; without it this one
`),
		command("version", "show the version of the running configuration", `
    -r               attached value ignored: load the new cluster.conf
    -S               do not run ccs_sync before
    --fingerprint [HOST=]SHA256  for ccs_sync: accept this certificate of a ricci
    -D MODE          attached: fail, warn or none on a bad cluster.conf
`),
		command("wait", "wait until the node is a member", `
    -q               wait until the cluster is quorate
    -t SECONDS       limit of the waiting
`),
		command("status", "show the cluster and this node", ""),
		command("nodes", "show all nodes", `
    -a               with their addresses
    -n NAME          only this node; may be repeated
    -F FIELDS        fields instead of the table: id,name,type,addr,votes,exp,state
`),
		command("services", "show the fence domain", ""),
		command("debug", "switch corosync's debug messages", `
    -d MASK          attached: 0 for off
    -f               accepted
`),
	}
}
