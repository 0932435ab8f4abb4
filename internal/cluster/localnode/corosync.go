package localnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
)

// versionLimit bounds "corosync -v", which prints and ends.
const versionLimit = 10 * time.Second

// ForCorosync adds to o what this machine says about encryption: the key, and
// what its corosync takes.
func ForCorosync(ctx context.Context, env platform.Env, cfg *config.Config, o *corosyncconf.Options) error {
	key, _ := corosyncconf.KeyFile(cfg, *o)
	e := recordedKey(env, cfg)
	if damage := e.Damage(env.FS); damage != "" && key == e.Path() {
		return fmt.Errorf("%v is %s on this node; %s", e.ID, damage, e.Remedy())
	}
	switch info, err := env.FS.Stat(key); {
	case err == nil:
		if err := corosyncconf.CheckKey(key, info); err != nil {
			return err
		}
		o.HaveKey = true
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("check the key: %w", err)
	}
	var out bytes.Buffer
	version := platform.Cmd{Path: "corosync", Args: []string{"corosync", "-v"}, Stdout: &out, Limit: versionLimit}
	if _, err := env.Runner.Run(ctx, version); err != nil {
		return nil // Where corosync is missing, its start says so.
	}
	features := out.String()
	if strings.Contains(features, "version '1.") || strings.Contains(features, "version '2.") {
		line, _, _ := strings.Cut(features, "\n")
		return fmt.Errorf("this is %s; haobox needs corosync 3", line)
	}
	// "Built-in features" of corosync(8), since August 2026.
	o.MustEncrypt = strings.Contains(features, "enforce_encryption")
	return nil
}

// Crypto returns the encryption settings in this machine's corosync.conf. Without
// one, or with one that was not made from cluster.conf, it is the zero value.
func Crypto(env platform.Env) corosyncconf.Crypto {
	conf, err := env.FS.ReadFile(corosyncconf.Path)
	if err != nil {
		conf, _ = env.FS.ReadFile(stayout.CorosyncPath)
	}
	return corosyncconf.CryptoOf(conf)
}

// CorosyncEdit returns corosync.conf and what haobox has written there, if a person has changed it since. Otherwise,
// and if that is not known, both are nil.
func CorosyncEdit(env platform.Env) (edited, generated []byte) {
	generated, _ = env.FS.ReadFile(corosyncconf.GeneratedPath) // Release 0.3.0 has left none.
	edited, err := env.FS.ReadFile(corosyncconf.Path)
	if err != nil {
		edited, _ = env.FS.ReadFile(stayout.CorosyncPath)
	}
	changed := len(generated) > 0 && len(edited) > 0 && !bytes.Equal(edited, generated)
	if !changed {
		return nil, nil
	}
	if KeepsCorosyncConf(env) || corosyncconf.IdentityOf(edited).Sample() {
		return nil, nil
	}
	return edited, generated
}

// KeepsCorosyncConf reports whether the administrator maintains corosync.conf, as after an adoption.
func KeepsCorosyncConf(env platform.Env) bool {
	_, err := env.FS.Stat(corosyncconf.KeepPath)
	if err != nil {
		return false
	}
	conf, _ := env.FS.ReadFile(corosyncconf.Path) // A missing one is made from cluster.conf.
	return corosyncconf.Foreign(conf)
}
