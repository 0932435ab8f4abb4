//go:build linux

// This file checks that the running corosync and cluster.conf describe the same cluster. If they gave one node id to
// different machines, the wrong machine would be fenced. A corosync is "accepted" once a daemon has found that the two
// match. The "sample" is the cluster that corosync's package starts after its installation.

package localnode

import (
	"bytes"
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
)

const (
	// resolveLimit bounds all questions of a comparison to the name service. Our choice: a fenced
	// that restarts must be back within post_join_delay, which is 6 s by default.
	resolveLimit = 2 * time.Second
	// cibPath holds the configuration of Pacemaker, which Debian starts on the sample cluster too.
	cibPath = "/var/lib/pacemaker/cib/cib.xml"
)

// Compare returns the differences between a corosync and cluster.conf, with this machine's name service.
func Compare(
	ctx context.Context, env platform.Env, id corosyncconf.Identity, conf *config.Config,
) []corosyncconf.Difference {
	return corosyncconf.Compare(id, conf, func(names []string) map[string][]netip.Addr {
		ctx, cancel := context.WithTimeout(ctx, resolveLimit)
		defer cancel()
		found := map[string][]netip.Addr{}
		var mu sync.Mutex
		var all sync.WaitGroup
		for _, name := range names {
			all.Go(func() {
				addresses, _ := host.Addresses(ctx, env.Runner, name) // no answer is not a difference
				mu.Lock()
				defer mu.Unlock()
				found[name] = addresses
			})
		}
		all.Wait()
		return found
	})
}

// Match compares the corosync that runs on this node with conf, which may be nil. Where none
// runs, and on the embedded engine, nothing differs. access says how to connect to corosync.
func Match(
	ctx context.Context, env platform.Env, conf *config.Config, access corosync.Config,
) (m corosyncconf.Match, err error) {
	return StackOf(env).match(ctx, conf, access)
}

// Fit is like Match, but also returns the configuration that a daemon would work with. Usually that is conf. But if
// the daemons have refused this corosync because it differs from conf, somebody may have corrected cluster.conf since.
// Fit returns that file if it matches.
func Fit(
	ctx context.Context, env platform.Env, conf *config.Config, access corosync.Config,
) (*config.Config, corosyncconf.Match, error) {
	m, err := Match(ctx, env, conf, access)
	if err != nil {
		return conf, m, err
	}
	refused := !m.Accepted && !m.Sample && len(m.Differences) > 0
	if !refused {
		return conf, m, nil
	}
	// conf is not nil here, because it has differences. If the file is unusable, the refusal of conf stands.
	file, err := ReadConfig(env, File(env), Startable)
	if err != nil || bytes.Equal(file.Doc.Bytes(), conf.Doc.Bytes()) {
		return conf, m, nil
	}
	if other, err := Match(ctx, env, file, access); err == nil && len(other.Differences) == 0 {
		return file, other, nil
	}
	return conf, m, nil
}

// CheckIdentity returns an error if conf would take a member of corosync for another machine.
func CheckIdentity(ctx context.Context, env platform.Env, conf *config.Config, access corosync.Config) error {
	m, err := Match(ctx, env, conf, access)
	if err != nil {
		return err
	}
	return m.Change() // Minor differences are not an error.
}
