package haobox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/pacemaker"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

const (
	dlmConf = "/etc/dlm/dlm.conf"
	// dlmPID is locked while dlm_controld runs.
	dlmPID = "/run/dlm_controld/dlm_controld.pid"
	// lvmConf overrides lvm.conf(5).
	lvmConf = "/etc/lvm/lvmlocal.conf"
	// domainEvery is how often fenced is asked whether it is done. Ours.
	domainEvery = 500 * time.Millisecond
	// activateLimit bounds the activation of all shared volumes. Ours.
	activateLimit = 10 * time.Minute
)

// storage is "haobox storage": the steps of the units for shared storage (docs/adr/0042).
func (t tool) storage() *cli.Command {
	step := func(name, usage string, do func(context.Context, *config.Config) error) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, OnUsageError: cmdline.UsageError,
			Action: func(c *cli.Context) error {
				if c.NArg() > 0 {
					return exit.Errorf(cmdline.ExitUsage, "haobox storage %s: unexpected argument '%s'",
						name, c.Args().First())
				}
				conf, err := localnode.RunningConfig(t.env)
				if err == nil {
					err = do(c.Context, conf)
				}
				if err != nil {
					return cmdline.Fail("haobox storage %s: %v", name, err)
				}
				return nil
			}}
	}
	return &cli.Command{
		Name:            "storage",
		Usage:           "prepare DLM and shared LVM; haobox-dlm.service and haobox-clvmd.service call this",
		HideHelpCommand: true,
		Subcommands: []*cli.Command{
			step("dlm-conf", "write "+dlmConf+", so that dlm_controld leaves fencing to fenced", t.writeDLMConf),
			step("wait", "wait until this node is in the fence domain and no node is left to fence", t.waitForDomain),
			step("lvm-conf", "make LVM use lvmlockd, in "+lvmConf, t.writeLVMConf),
			step("activate", "activate the shared logical volumes that no lvm resource manages", t.activateShared),
		},
		Action: func(*cli.Context) error {
			return exit.Errorf(cmdline.ExitUsage,
				"haobox storage: name one of the steps that 'haobox storage --help' lists")
		},
	}
}

// rewrite changes a file that need not exist yet.
func (t tool) rewrite(file string, change func(old string) (string, error)) error {
	old, err := t.env.FS.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := change(string(old))
	if err != nil || text == string(old) {
		return err
	}
	if err := t.env.FS.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	return t.env.FS.WriteFile(file, []byte(text), 0o644)
}

func (t tool) writeDLMConf(_ context.Context, conf *config.Config) error {
	agent := "/usr/sbin/fence_domain"
	if self, err := os.Executable(); err == nil && path.Base(path.Dir(self)) == "sbin" { // below any prefix
		agent = path.Join(path.Dir(self), "fence_domain")
	}
	return t.rewrite(dlmConf, func(old string) (string, error) {
		foreign := !strings.HasPrefix(old, pacemaker.DLMHeader) &&
			regexp.MustCompile(`(?m)^\s*[^#\s]`).MatchString(old)
		uses := pacemaker.DLMUsesFenced(old)
		switch pid, _ := proc.LockHolder(t.env.FS.Path(dlmPID)); {
		case foreign && uses:
			return old, nil
		case foreign:
			return "",
				fmt.Errorf("%s does not leave fencing to fenced: "+
					"remove the file, or add 'enable_startup_fencing=0' and 'fence_all %s'", dlmConf, agent)
		case pid != 0 && !uses: // Debian starts it when it is installed
			return "",
				errors.New("dlm_controld is already running, and does not use fenced: " +
					"run 'systemctl stop dlm', then try again")
		}
		return pacemaker.DLMWithFenced(conf, agent), nil
	})
}

// waitForDomain takes the place of dlm_controld's own startup fencing: a node that nobody
// has heard from may still be writing. Only a stop of the unit limits the wait.
func (t tool) waitForDomain(ctx context.Context, _ *config.Config) error {
	for said := false; ; said = true {
		in, err := t.daemons().FenceDomain(ctx)
		if err != nil {
			return err
		}
		if in.Complete && len(in.Victims) == 0 {
			return nil
		}
		if !said {
			fmt.Fprintln(t.env.Stdout,
				"waiting for quorum, and until absent nodes are fenced; 'fence_tool ls' shows the state")
		}
		if err := t.env.Clock.Sleep(ctx, domainEvery); err != nil {
			return err
		}
	}
}

func (t tool) writeLVMConf(context.Context, *config.Config) error {
	return t.rewrite(lvmConf, func(old string) (string, error) {
		if setting := regexp.MustCompile(`(?m)^([^#\n]*\buse_lvmlockd\s*=\s*)\d+`); setting.MatchString(old) {
			return setting.ReplaceAllString(old, "${1}1"), nil
		}
		return strings.TrimPrefix(strings.TrimSuffix(old, "\n")+"\nglobal/use_lvmlockd=1\n", "\n"), nil
	})
}

// activateShared leaves out the volumes of lvm resources: a shared lock on this node would
// keep their service from getting its exclusive one elsewhere.
func (t tool) activateShared(ctx context.Context, conf *config.Config) error {
	which := "vg_lock_type=dlm"
	for _, r := range conf.Set(localnode.Rules(ctx, t.env, conf.Doc, nil)).Resources {
		switch {
		case r.Rule.Type != "lvm":
		case r.Value("lv_name") == "":
			which += fmt.Sprintf(" && vg_name!=%q", r.Value("vg_name"))
		default:
			which += fmt.Sprintf(" && lv_full_name!=%q", r.Value("vg_name")+"/"+r.Value("lv_name"))
		}
	}
	res, err := t.env.Runner.Run(ctx,
		platform.Cmd{Path: "lvchange", Args: []string{"lvchange", "--activate", "sy", "--select", which},
			Stdout: t.env.Stdout, Stderr: t.env.Stderr, Limit: activateLimit})
	if err == nil && !res.OK() {
		err = errors.New("lvchange did not activate all shared volumes; 'lvs' shows which are active")
	}
	return err
}
