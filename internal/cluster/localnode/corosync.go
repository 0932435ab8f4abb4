package localnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform"
)

// versionLimit bounds "corosync -v", which prints and ends.
const versionLimit = 10 * time.Second

// ForCorosync sets the options for corosync.conf that depend on this machine: whether it has a key, and whether its
// corosync insists on encryption. It fails if the key is damaged, or if corosync is too old.
func ForCorosync(ctx context.Context, env platform.Env, cfg *config.Config, o *corosyncconf.Options) error {
	keyFile, _ := corosyncconf.KeyFile(cfg, *o) // It does not matter whether that is the default path.
	// If haobox manages the key, it has a record of it, against which the file can be checked.
	recorded := recordedKey(env, cfg)
	damage := recorded.Damage(env.FS)
	if damage != "" && keyFile == recorded.Path() {
		return fmt.Errorf("%v is %s on this node; %s", recorded.ID, damage, recorded.Remedy())
	}
	switch info, err := env.FS.Stat(keyFile); {
	case err == nil:
		if err := corosyncconf.CheckKey(keyFile, info); err != nil {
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
	// A corosync that refuses plain text lists this among its "Built-in features"; see corosync(8).
	o.MustEncrypt = strings.Contains(features, "enforce_encryption")
	return nil
}

// Crypto returns the encryption settings in this machine's corosync.conf. Without
// one, or with one that was not made from cluster.conf, it is the zero value.
func Crypto(env platform.Env) corosyncconf.Crypto {
	return corosyncconf.CryptoOf(readCorosyncConf(env))
}

// readCorosyncConf returns corosync.conf, or nothing if it cannot be read. While a node is kept out of its cluster,
// package stayout has moved the file aside, so that corosync cannot start.
func readCorosyncConf(env platform.Env) []byte {
	conf, err := env.FS.ReadFile(corosyncconf.Path)
	if err != nil {
		conf, _ = env.FS.ReadFile(stayout.CorosyncPath)
	}
	return conf
}

// CorosyncEdit returns corosync.conf and what haobox has written there, if a person has changed it since. Otherwise,
// and if that is not known, both are nil.
func CorosyncEdit(env platform.Env) (edited, generated []byte) {
	generated, _ = env.FS.ReadFile(corosyncconf.GeneratedPath) // It may be missing: release 0.3.0 kept no copy.
	edited = readCorosyncConf(env)
	changed := len(generated) > 0 && len(edited) > 0 && !bytes.Equal(edited, generated)
	if !changed {
		return nil, nil
	}
	// It is no edit if the file is the administrator's own, or the sample that Debian's package of corosync installs.
	if KeepsCorosyncConf(env) || corosyncconf.IdentityOf(edited).Sample() {
		return nil, nil
	}
	return edited, generated
}

// KeepsCorosyncConf reports whether the administrator maintains corosync.conf, as after haobox has taken over an
// existing cluster. That needs both the marker file, and a corosync.conf that was not made from cluster.conf.
func KeepsCorosyncConf(env platform.Env) bool {
	_, err := env.FS.Stat(corosyncconf.KeepPath)
	if err != nil {
		return false
	}
	conf, _ := env.FS.ReadFile(corosyncconf.Path) // A missing one is made from cluster.conf.
	return corosyncconf.Foreign(conf)
}
