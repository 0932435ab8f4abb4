package haobox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/quorum/qdevice"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/tempfile"
)

// qdeviceCommands is "haobox quorum device". The quorum device is corosync-qnetd on a machine outside the cluster. Its
// votes decide which side of a split keeps quorum.
type qdeviceCommands struct {
	connection
	settings qdevice.Settings
	// login is the destination for ssh, and manual says that the person runs the command there.
	login  string
	manual bool
}

// qdeviceCommand returns the command. conn.remote marks the subcommands that accept --server. "add" does not, because
// it runs in this process, where it can use the person's terminal and ssh.
func qdeviceCommand(conn connection) *cli.Command {
	q := &qdeviceCommands{connection: conn}
	s := &q.settings
	return &cli.Command{
		Name: "device", Usage: "add, show or remove a quorum device (corosync-qnetd)",
		Subcommands: []*cli.Command{{
			Name: "add", ArgsUsage: "HOST",
			Usage: "use corosync-qnetd on HOST as the quorum device, or change its settings",
			Description: "Install corosync-qnetd on HOST, and corosync-qdevice on each node. The command logs in to " +
				"HOST with ssh to get the cluster's certificate signed. No service is interrupted.",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "port", Usage: "the `PORT` of corosync-qnetd (default: 5403)",
					Destination: &s.Port},
				&cli.StringFlag{Name: "algorithm", Usage: "the `NAME` of the algorithm: ffsplit (the default) or lms",
					Destination: &s.Algorithm},
				&cli.StringFlag{Name: "tie-breaker", Destination: &s.TieBreaker,
					Usage: "the node `ID` whose side wins an even split: lowest (the default), highest or a number"},
				&cli.StringFlag{Name: "site", Usage: "the `NAME` of the site where HOST is", Destination: &s.Site},
				&cli.StringFlag{Name: "ssh", Destination: &q.login,
					Usage: "log in as `USER@HOST` instead of root@HOST; other users need sudo without a password"},
				&cli.BoolFlag{Name: "manual", Destination: &q.manual,
					Usage: "instead of using ssh, print a command to run on HOST, and prompt for its output"},
				&cli.BoolFlag{Name: "renew", Usage: "get a new certificate even if the current one is valid",
					Destination: &s.Renew},
				&cli.BoolFlag{Name: "no-tls", Usage: "use neither encryption nor certificates", Destination: &s.NoTLS},
				jsonFlag(),
			},
			Action: action(1, 1, q.add),
		}, conn.remote(&cli.Command{
			Name: "status", ArgsUsage: " ",
			Usage: "show which members get the device's votes, and test the connection",
			Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, q.show),
		}), conn.remote(&cli.Command{
			Name: "remove", ArgsUsage: " ", Usage: "remove the quorum device from the cluster",
			Flags: []cli.Flag{dryRunFlag(), jsonFlag()}, Action: action(0, 0, q.remove),
		})},
	}
}

func (q *qdeviceCommands) add(c *cli.Context) error {
	q.settings.Host = c.Args().First()
	twoWaysToSign := q.manual && q.login != ""
	if q.settings.Host == "" || twoWaysToSign {
		return usage(c, "specify a HOST, and at most one of --ssh and --manual")
	}
	sign := q.signOverSSH
	if q.manual {
		sign = q.signByHand
	}
	o := api.ApplyOptions{By: q.requester(), Reason: changeOptions(c).Reason, Progress: q.progress}
	change, err := qdevice.Add(c.Context, q.local(), q.settings, sign, o)
	return q.printChange(c, change, err)
}

func (q *qdeviceCommands) remove(c *cli.Context) error {
	change, err := call(c, q.connection, qdevice.Remove, changeOptions(c))
	return q.printChange(c, change, err)
}

// signOverSSH runs the command that signs the certificate on the host of corosync-qnetd, and returns its output. ssh
// gets the terminal, for its questions about the host key and the password. proc.Interact captures no output, so that
// goes through a temporary file.
func (q *qdeviceCommands) signOverSSH(_ context.Context, command string) (string, error) {
	// connectLimit is in seconds. Our choice: a firewall that drops the packets would cost minutes.
	const connectLimit = "ConnectTimeout=20"
	login := cmp.Or(q.login, "root@"+q.settings.Host)
	if !strings.HasPrefix(login, "root@") { // The login may still be root's, so the remote shell decides about sudo.
		command = `$([ "$(id -u)" = 0 ] || echo sudo -n) ` + command
	}
	dir, remove, err := tempfile.Folder()
	if err != nil {
		return "", err
	}
	defer remove()
	answer := dir + "/answer"
	q.progress("asking " + login + " to sign the cluster's certificate")
	err = proc.Interact(q.env.Environ(), `exec ssh -n -o `+connectLimit+` -- "$1" "$2" >"$3"`,
		login, command, answer)
	if err != nil {
		return "", fmt.Errorf("have the certificate signed by %s over ssh: %w; nothing was changed; "+
			"use --ssh for a different login, or --manual to avoid ssh", login, err)
	}
	text, err := os.ReadFile(answer)
	return string(text), err
}

// signByHand has the person run that command, and returns the output that they paste.
func (q *qdeviceCommands) signByHand(ctx context.Context, command string) (string, error) {
	q.progress("Run this as root on " + q.settings.Host + ":\n\n" + command + "\n")
	answer, err := q.prompter.Line(ctx, q.env, "Paste the line that it prints: ")
	if err != nil {
		return "", fmt.Errorf("read the signed certificate: %w; nothing was changed", err)
	}
	return answer, nil
}

func (q *qdeviceCommands) show(c *cli.Context) error {
	s, err := call(c, q.connection, qdevice.GetStatus, rpc.None{})
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Server:     %s, port %d, TLS %s\nAlgorithm:  %s\nVotes:      %d\nVotes on:   %s\n",
		s.Host, s.Port, s.TLS, s.Algorithm, s.Votes, cmp.Or(strings.Join(s.Voting, ", "), "no node"))
	err = q.result(c, s, text)
	switch {
	case err != nil:
		return err
	case s.Fault != "":
		return errors.New(s.Fault)
	case len(s.NotVoting) > 0:
		return fmt.Errorf("corosync-qnetd responds, but does not vote on %s; "+
			`run "systemctl restart corosync-qdevice" or "haobox doctor" there`, strings.Join(s.NotVoting, ", "))
	}
	return nil
}
