package setup

import (
	"errors"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// A new node gets the cluster's key for ssh and the hosts' keys, but no other private key.
func TestFiles_Keys(t *testing.T) {
	t.Parallel()
	for key, travels := range map[string]bool{config.FenceKeyFile: true, "/etc/cluster/own": false} {
		doc, _, err := firstConf("c", "fence_libvirt", Entry{Name: "n", Address: "192.0.2.1", Guest: "g",
			FenceArgs: []config.Arg{{Name: "uri", Value: "qemu+ssh://h/system"}, {Name: "identity_file", Value: key},
				{Name: "known_hosts", Value: config.FenceHostsFile}}})
		from, to := platformtest.NewEnv(t).Env, platformtest.NewEnv(t).Env
		err = errors.Join(err, writeFile(from.FS, key, []byte("key"), 0o600),
			writeFile(from.FS, config.FenceHostsFile, []byte("hosts"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
		f, err := ReadFiles(from.FS, config.Decode(doc))
		if err := errors.Join(err, f.Write(t.Context(), to)); err != nil {
			t.Fatal(err)
		}
		if hosts, _ := to.FS.ReadFile(config.FenceHostsFile); string(hosts) != "hosts" {
			t.Errorf("the hosts' keys arrive as %q", hosts)
		}
		info, err := to.FS.Stat(key)
		if travels != (err == nil) || travels != (f.FenceKey != nil) || travels && info.Mode().Perm() != 0o600 {
			t.Errorf("%s arrives as %v, %v", key, info, err)
		}
	}
}
