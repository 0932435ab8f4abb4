package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsetup"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/exit"
)

// zvmSetup is "haobox fence zvm-setup": what z/VM needs for the cluster.
func (fc fileCommands) zvmSetup() *cli.Command {
	return &cli.Command{
		Name:      "zvm-setup",
		Usage:     "generate the files that z/VM needs for a cluster",
		UsageText: "haobox fence zvm-setup [--conf FILE | --guests NAMES [--user USER]] [--for MANAGER] [-o DIR]",
		Description: "Generates the directory entries, PROFILE EXEC, the virtual switch, the fencing permissions, " +
			"the shared disks, and a README with the steps. You then apply these files to z/VM yourself. " +
			"Passwords are omitted.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "conf", Usage: "read this `FILE` instead of " + config.Path},
			&cli.StringFlag{Name: "guests", Usage: "for a new cluster: the comma-separated `NAMES` of its guests"},
			&cli.StringFlag{Name: "user", Usage: "with --guests: the `USER` that will fence them (default: HAO)"},
			&cli.StringFlag{
				Name: "for", Value: zvmsetup.DirMaint,
				Usage: "the directory `MANAGER`: " + strings.Join(zvmsetup.Managers(), " or "),
			},
			&cli.StringFlag{Name: "o", Usage: "write the files to this new `DIR` instead of printing them"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errors.New("zvm-setup takes no arguments; --conf names the file"))
			}
			files, err := fc.setupFiles(c)
			switch {
			case errors.Is(err, zvmsetup.ErrManager):
				return exit.Errorf(cmdline.ExitUsage, "haobox fence zvm-setup: --for %w", err)
			case err != nil:
				return err
			case c.IsSet("o"):
				return fc.writeSetup(c.String("o"), files)
			}
			var b strings.Builder
			for _, f := range files {
				fmt.Fprintf(&b, "==> %s <==\n%s\n", f.Name, f.Text)
			}
			return cmdline.Print(fc.env.Stdout, b.String())
		},
	}
}

// setupFiles returns the files for the guests of the command line, or else for a configuration. Its errors are ready
// to be shown, except zvmsetup.ErrManager: the caller reports that as a wrong value of --for.
func (fc fileCommands) setupFiles(c *cli.Context) ([]zvmsetup.File, error) {
	switch {
	case c.IsSet("guests") && c.IsSet("conf"):
		return nil, cmdline.Misuse(c, errors.New("use --guests or --conf, not both"))
	case c.IsSet("guests"):
		guests := strings.Split(c.String("guests"), ",")
		files, err := zvmsetup.FilesForGuests(guests, c.String("user"), c.String("for"))
		if err != nil && !errors.Is(err, zvmsetup.ErrManager) {
			return nil, exit.Errorf(cmdline.ExitUsage, "haobox fence zvm-setup: %v", err)
		}
		return files, err
	case c.IsSet("user"):
		return nil, cmdline.Misuse(c, errors.New("--user needs --guests"))
	}
	file := cmp.Or(c.String("conf"), config.File(fc.env.Getenv))
	_, err := fc.env.FS.Lstat(file)
	if errors.Is(err, fs.ErrNotExist) && !c.IsSet("conf") {
		return nil, cmdline.Fail("haobox fence zvm-setup: there is no %s yet; for the AUTHLIST lines and the other "+
			"files of a new cluster, name its guests: haobox fence zvm-setup --guests CNODE1,CNODE2", file)
	}
	doc, err := fc.readConf("haobox fence zvm-setup", file)
	if err != nil {
		return nil, err
	}
	files, err := zvmsetup.Files(config.Decode(doc), c.String("for"))
	if err != nil && !errors.Is(err, zvmsetup.ErrManager) {
		return nil, cmdline.Fail("haobox fence zvm-setup: %s: %v", file, err)
	}
	return files, err
}

// writeSetup writes the files to a new directory. Only their owner may read them, because the user will add passwords.
func (fc fileCommands) writeSetup(dir string, files []zvmsetup.File) error {
	if dir == "" {
		return exit.Errorf(cmdline.ExitUsage, "haobox fence zvm-setup: -o needs the name of a directory")
	}
	switch _, err := fc.env.FS.Lstat(dir); {
	case err == nil:
		return cmdline.Fail("haobox fence zvm-setup: %s already exists: choose a new directory", dir)
	case !errors.Is(err, fs.ErrNotExist):
		return cmdline.Fail("haobox fence zvm-setup: create the directory: %v", err)
	}
	if err := fc.env.FS.MkdirAll(dir, 0o700); err != nil {
		return cmdline.Fail("haobox fence zvm-setup: create the directory: %v", err)
	}
	for _, f := range files {
		if err := fc.env.FS.WriteFile(path.Join(dir, f.Name), []byte(f.Text), 0o600); err != nil {
			return cmdline.Fail("haobox fence zvm-setup: write %s: %v", f.Name, err)
		}
	}
	return nil
}
