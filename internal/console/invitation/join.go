package invitation

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// startLimit bounds systemctl: corosync needs seconds.
const startLimit = 5 * time.Minute

// Join fetches cluster.conf, corosync's key and the named secrets from ricci on the host that has invited this
// machine, and writes them. It starts nothing.
func Join(ctx context.Context, env platform.Env, host string, port int, i ricci.Invitation) error {
	vars, refusal := client.Redeem(ctx, host, port, i, netip.Addr{})
	if refusal == nil {
		return writeFiles(ctx, env, vars)
	}
	// The route to the host may begin at another address than the node's.
	for _, expected := range vars.Strings("from") {
		from, err := netip.ParseAddr(expected)
		if err != nil {
			continue
		}
		if vars, err := client.Redeem(ctx, host, port, i, from); err == nil {
			return writeFiles(ctx, env, vars)
		}
	}
	return refusal
}

// StartCluster starts the cluster on this node, now and at each boot.
func StartCluster(ctx context.Context, env platform.Env) error {
	var out strings.Builder
	res, err := env.Runner.Run(ctx, platform.Cmd{
		Path: "systemctl", Args: []string{"systemctl", "enable", "--now", "haobox-cluster.target"},
		Stdout: &out, Stderr: &out, Limit: startLimit,
	})
	if err == nil && !res.OK() {
		return errors.New(strings.Join(strings.Fields(out.String()), " "))
	}
	return err
}

// writeFiles writes what the inviting node has sent. cluster.conf comes last, because it lets the cluster start.
func writeFiles(ctx context.Context, env platform.Env, vars ricci.Vars) error {
	root := vars.XML("cluster.conf")
	key, err := base64.StdEncoding.DecodeString(vars.String("key"))
	if root == nil || err != nil {
		return errors.New("the answer has no cluster.conf: update haobox there")
	}
	doc := xmldoc.New(config.Path, root.Clone())
	conf := config.Decode(doc)
	if err := checkLocalNode(ctx, env, conf, vars.String("node")); err != nil {
		return err
	}
	file := config.File(env.Getenv)
	old, err := config.Load(env.FS, file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if old != nil && old.Name != conf.Name {
		return fmt.Errorf("this machine belongs to cluster %s: remove %s to let it join %s", old.Name, file, conf.Name)
	}
	write := func(name string, text []byte, dirMode, mode fs.FileMode) error {
		if err := env.FS.MkdirAll(path.Dir(name), dirMode); err != nil {
			return err
		}
		return env.FS.WriteFile(name, text, mode)
	}
	if len(key) > 0 {
		name, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		if err := write(name, key, 0o755, 0o400); err != nil {
			return err
		}
	}
	var named secrets.All
	_ = json.Unmarshal([]byte(vars.String("secrets")), &named) // An older release has none.
	if _, err := secrets.Merge(env.FS, named, nil); err != nil {
		return err
	}
	return write(file, doc.Bytes(), 0o750, 0o640)
}

// checkLocalNode refuses a machine that is not the node that was invited. cman_tool finds its
// node in the same way.
func checkLocalNode(ctx context.Context, env platform.Env, conf *config.Config, invited string) error {
	hostname, err := env.Hostname()
	if err != nil {
		return fmt.Errorf("ask for the host name: %w", err)
	}
	var all []string
	for _, n := range conf.Nodes {
		all = append(all, n.Name)
	}
	local, _ := localnode.FindLocal(all, localnode.Names{Host: hostname, Local: host.Local(),
		Reverse: func(a netip.Addr) []string { return host.Names(ctx, a) },
		Lookup: func(name string) []netip.Addr {
			found, _ := host.Addresses(ctx, env.Runner, name) // no answer is not an address
			return found
		}})
	if local != invited {
		return fmt.Errorf("node %s was invited, and this machine, %s, is not that node: "+
			"go to the right machine, or correct the host name or /etc/hosts; then invite again", invited, hostname)
	}
	return nil
}
