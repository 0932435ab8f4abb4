//go:build linux

// Package sharedstorage prepares a node for shared storage: DLM, lvmlockd and shared volumes. Its functions are the
// steps of haobox-dlm.service and haobox-clvmd.service. Each takes the running cluster.conf.
package sharedstorage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

const (
	// DLMConf is the configuration of dlm_controld.
	DLMConf = "/etc/dlm/dlm.conf"
	// LVMConf overrides lvm.conf(5).
	LVMConf = "/etc/lvm/lvmlocal.conf"
	// domainEvery is how often WaitForDomain asks fenced. Our choice.
	domainEvery = 500 * time.Millisecond
	// activateLimit bounds the activation of all shared volumes. Our choice.
	activateLimit = 10 * time.Minute
)

// rewrite changes a file that need not exist yet.
func rewrite(env platform.Env, file string, change func(old string) (string, error)) error {
	old, err := env.FS.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := change(string(old))
	if err != nil || text == string(old) {
		return err
	}
	if err := env.FS.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	return env.FS.WriteFile(file, []byte(text), 0o644)
}

// WriteDLMConf configures dlm_controld to leave fencing to fenced. It never overwrites a file that the administrator
// has written. It fails if that file, or a dlm_controld that is already running, does not use fenced.
func WriteDLMConf(_ context.Context, env platform.Env, conf *config.Config) error {
	agent := FenceDomain() // the path of the fence agent through which dlm_controld asks fenced
	return rewrite(env, DLMConf, func(old string) (string, error) {
		// The file is the administrator's if it lacks our header, and has a line that is not a comment.
		handWritten := !strings.HasPrefix(old, DLMHeader) &&
			regexp.MustCompile(`(?m)^\s*[^#\s]`).MatchString(old)
		usesFenced := DLMUsesFenced(old)
		switch {
		case handWritten && usesFenced:
			return old, nil
		case handWritten:
			return "", fmt.Errorf("%s does not leave fencing to fenced: "+
				"remove the file, or add 'enable_startup_fencing=0' and 'fence_all %s'", DLMConf, agent)
		case ondemand.DLMProcess(env.FS) != 0 && !usesFenced: // Debian starts it when it is installed.
			return "", errors.New("dlm_controld is already running, and does not use fenced: " +
				"run 'systemctl stop dlm', then try again")
		}
		return DLMWithFenced(conf, agent), nil
	})
}

// WaitForDomain waits until this node is in the fence domain and nobody is left to fence.
// That takes the place of dlm_controld's own startup fencing: a node that nobody
// has heard from may still be writing. Only a stop of the unit limits the wait.
func WaitForDomain(ctx context.Context, env platform.Env, _ *config.Config) error {
	for announced := false; ; announced = true {
		domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(env.FS))
		if err != nil {
			return err
		}
		if domain.Established && len(domain.Victims) == 0 {
			return nil
		}
		if !announced {
			fmt.Fprintln(env.Stdout,
				"waiting for quorum, and for absent nodes to be fenced; 'haobox status' shows the state")
		}
		if err := env.Clock.Sleep(ctx, domainEvery); err != nil {
			return err
		}
	}
}

// WriteLVMConf makes LVM use lvmlockd.
func WriteLVMConf(_ context.Context, env platform.Env, _ *config.Config) error {
	return rewrite(env, LVMConf, func(old string) (string, error) {
		if setting := regexp.MustCompile(`(?m)^([^#\n]*\buse_lvmlockd\s*=\s*)\d+`); setting.MatchString(old) {
			return setting.ReplaceAllString(old, "${1}1"), nil
		}
		appended := strings.TrimSuffix(old, "\n") + "\nglobal/use_lvmlockd=1\n"
		return strings.TrimPrefix(appended, "\n"), nil // An empty file must not get an empty first line.
	})
}

// ActivateShared activates the shared logical volumes.
// It leaves out the volumes of lvm resources: a shared lock on this node would
// keep their service from getting its exclusive one elsewhere.
func ActivateShared(ctx context.Context, env platform.Env, conf *config.Config) error {
	selection := "vg_lock_type=dlm"
	for _, r := range conf.Set(localnode.Rules(ctx, env, conf.Doc, nil)).Resources {
		if r.Rule.Type != "lvm" {
			continue
		}
		if r.Value("lv_name") == "" {
			selection += fmt.Sprintf(" && vg_name!=%q", r.Value("vg_name"))
		} else {
			selection += fmt.Sprintf(" && lv_full_name!=%q", r.Value("vg_name")+"/"+r.Value("lv_name"))
		}
	}
	// "sy" activates a volume with a shared lock, so that other nodes can activate it too.
	args := []string{"lvchange", "--config", storage.NoLVMHints, "--activate", "sy", "--select", selection}
	res, err := env.Runner.Run(ctx,
		platform.Cmd{Path: "lvchange", Args: args, Stdout: env.Stdout, Stderr: env.Stderr, Limit: activateLimit})
	if err == nil && !res.OK() {
		err = errors.New("lvchange did not activate all shared volumes; 'lvs' shows which are active")
	}
	return err
}
