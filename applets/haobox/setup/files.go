package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/platform"
)

// trustOptions are the options of fence agents that name a file by which the nodes authenticate the device.
var trustOptions = []string{"ssl_ca", "known_hosts"}

// Files are what a node needs on its disk to be a member of a cluster.
type Files struct {
	// Conf is the content of cluster.conf.
	Conf []byte `json:"conf"`
	// Key is that of corosync. It is nil in a cluster without one.
	Key     []byte            `json:"key,omitempty"`
	Secrets map[string]string `json:"secrets,omitempty"`
	// Certificates are the files that fence devices name with trustOptions, by their paths.
	Certificates map[string][]byte `json:"certificates,omitempty"`
	// FenceKey is the content of [config.FenceKeyFile], if a fence device names that. No other private key is sent.
	FenceKey []byte `json:"fence_key,omitempty"`
}

// ReadFiles returns the files of this node, whose configuration is conf.
func ReadFiles(files platform.FS, conf *config.Config) (f Files, err error) {
	keyFile, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{}) // It is the default path if conf names none.
	f.Conf, f.Certificates = conf.Doc.Bytes(), map[string][]byte{}
	f.Key, err = secrets.ReadFile(files, keyFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	for _, d := range conf.FenceDevices {
		// An option that is not set, or a file that cannot be read, is skipped. If the device needs the file, its
		// check reports that later.
		for _, option := range trustOptions {
			name := valueOf(d.Args, option)
			if text, err := secrets.ReadFile(files, name); err == nil {
				f.Certificates[name] = text
			}
		}
		if valueOf(d.Args, "identity_file") == config.FenceKeyFile {
			f.FenceKey, _ = secrets.ReadFile(files, config.FenceKeyFile)
		}
	}
	f.Secrets, err = secrets.Values(files)
	return f, err
}

// Config returns the meaning of f.Conf. The caller may edit its document.
func (f Files) Config() (*config.Config, error) {
	doc, err := config.Parse(config.Path, f.Conf)
	if err != nil {
		return nil, err
	}
	return config.Decode(doc), nil
}

func writeFile(files platform.FS, name string, text []byte, mode fs.FileMode) error {
	err := files.MkdirAll(path.Dir(name), 0o755)
	if err != nil {
		return err
	}
	return files.WriteFile(name, text, mode)
}

// Write writes the files. cluster.conf comes last, because it lets the cluster start.
func (f Files) Write(ctx context.Context, env platform.Env) error {
	conf, err := f.Config()
	if err != nil {
		return err
	}
	store := keystore.Store{Env: env}
	err = store.Reset(ctx) // Keys and secrets of an earlier cluster must not count as newer than these.
	if err != nil {
		return err
	}
	if len(f.Key) > 0 {
		name, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		err = writeFile(env.FS, name, f.Key, 0o400)
		if err != nil {
			return err
		}
	}
	if len(f.FenceKey) > 0 {
		err = writeFile(env.FS, config.FenceKeyFile, f.FenceKey, 0o600)
		if err != nil {
			return err
		}
	}
	for name, text := range f.Certificates {
		if _, err := env.FS.Stat(name); err == nil && !slices.Contains(config.FenceFiles(), name) {
			continue // Only haobox's own files are overwritten, never one of the administrator or the distribution.
		}
		err = writeFile(env.FS, name, text, 0o644)
		if err != nil {
			return err
		}
	}
	err = store.Place(ctx, f.Secrets)
	if err != nil {
		return err
	}
	return writeFile(env.FS, config.File(env.Getenv), f.Conf, 0o640)
}

// OwnConfig returns the cluster.conf of this machine, or nil if it has none.
func OwnConfig(env platform.Env) (*config.Config, error) {
	file := config.File(env.Getenv)
	conf, err := config.Load(env.FS, file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%w: run this as root", err)
	case err != nil:
		return nil, fmt.Errorf(`%w; correct that file, or move it away with "mv %s %[2]s.broken"`, err, file)
	}
	return conf, nil
}

// Taken returns the refusal for a machine that has the cluster.conf of another cluster.
func Taken(env platform.Env, own *config.Config) error {
	return fmt.Errorf(`this machine belongs to cluster %s: leave it with "haobox node remove" or "haobox cluster `+
		`destroy", or move %s away if no such cluster is running`, own.Name, config.File(env.Getenv))
}
