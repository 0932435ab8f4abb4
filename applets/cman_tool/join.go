//go:build linux

package cmantool

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// startLimit is how long corosync may take to let clients in: it opens its
	// port at once, and the first synchronisation takes milliseconds.
	startLimit = 30 * time.Second

	// corosyncUnit is the unit of Debian's, SUSE's and Red Hat's packages.
	corosyncUnit = "corosync.service"
	// configUnit runs before it.
	configUnit = "haobox-config.service"

	maxPort   = 65535
	maxNodeID = 4096 // cman_tool(8)
	maxName   = 65

	maxClusterName = 15 // cman(5)
)

// setting is an option of join, or its variable.
func (t *tool) setting(option, variable string) string {
	if t.has(option) {
		return t.set[option]
	}
	return t.env.Getenv(variable)
}

// number is a numeric one.
func (t *tool) number(option, variable string) (int, error) {
	v := t.setting(option, variable)
	if v == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(v, 10, 31)
	if err != nil && !t.has(option) {
		return 0, t.die("%s (%s) is not an integer", variable, v)
	} else if err != nil {
		return 0, t.die("argument to %s (%s) is not an integer", option, v)
	}
	return int(n), nil
}

// join makes corosync's configuration and starts it.
func (t *tool) join() error {
	if t.has("X") || t.env.Getenv("CMAN_NOCONFIG") != "" {
		return t.die("-X cannot work: corosync 3 needs a list of nodes; write %s", t.file())
	}
	c, err := corosync.DialCfg(t.ctx, corosync.Config{Limit: callLimit})
	switch {
	case err == nil:
		c.Close()
		if !t.onSample() {
			return t.die("Node is already active")
		}
		err = t.replaceSample(joinPatience)
	case errors.Is(err, corosync.ErrNotRunning):
		err = t.configure(joinPatience, false)
	default:
		err = t.cannotOpen(err)
	}
	if err != nil {
		return err
	}
	if err := t.start(); err != nil {
		return err
	}
	if t.has("w") || t.has("q") {
		return t.wait(startLimit)
	}
	return nil
}

func (t *tool) file() string { return config.File(t.env.Getenv) }

// load reads a cluster.conf; what names it in the error.
func (t *tool) load(file, what string) (*config.Config, error) {
	b, err := t.env.FS.ReadFile(file)
	if err != nil {
		return nil, t.die("read the %s: %v", what, err)
	}
	doc, err := config.Parse(file, b)
	if err != nil {
		return nil, t.die("%v", err)
	}
	return config.Decode(doc), nil
}

// validate prints all that is wrong with the file. By -D it stops there (fail,
// the default), goes on (warn) or does not look (none).
func (t *tool) validate(cfg *config.Config, opt config.Options, refusal string, good func(*config.Report) bool) error {
	mode := "f"
	if t.has("D") {
		mode = cmp.Or(t.set["D"], "none")[:1]
	}
	if mode == "n" {
		return nil
	}
	opt.Rules = localnode.Rules(t.ctx, t.env, cfg.Doc, nil)
	report := config.Validate(cfg.Doc, opt)
	if report.Valid() {
		return nil // what is legal but dangerous is for ccs_config_validate to say
	}
	for _, i := range report.Issues {
		fmt.Fprintln(t.env.Stderr, i)
	}
	if mode == "f" && !good(report) {
		return t.die("%s", refusal)
	}
	return nil
}

// translate makes corosync.conf and prints what there is to say.
func (t *tool) translate(cfg *config.Config, local string, crypto corosyncconf.Crypto) ([]byte, error) {
	o := corosyncconf.Options{Local: local, Crypto: crypto, KeyFile: t.setting("k", "CMAN_KEYFILE"),
		TwoNode: t.has("2") || t.env.Getenv("CMAN_2NODE") != ""}
	name, id := t.setting("c", "CMAN_CLUSTER_NAME"), 0
	var err error
	for _, n := range []struct {
		to               *int
		option, variable string
		most             int
	}{{&o.Votes, "v", "CMAN_VOTES", 255}, {&o.Expected, "e", "CMAN_EXPECTEDVOTES", 1 << 16},
		{&o.Port, "p", "CMAN_IP_PORT", maxPort},
		{&id, "N", "CMAN_NODEID", maxNodeID}} {
		if *n.to, err = t.number(n.option, n.variable); err != nil {
			return nil, err
		}
		if *n.to > n.most {
			return nil, t.die("argument to %s (%d) must be between 1 and %d", n.option, *n.to, n.most)
		}
	}
	if len(name) > maxClusterName {
		return nil, t.die("Invalid cluster name. It must be %d characters or fewer", maxClusterName)
	}
	if name != "" && name != cfg.Name {
		return nil, t.die("the cluster is called %s in %s, and no daemon would work in %s: change the name there",
			cfg.Name, t.file(), name)
	}
	if n := cfg.Node(local); id != 0 && n != nil && id != n.ID {
		return nil, t.die("node %s has the id %d in %s, and no daemon would work with %d: change the id there",
			local, n.ID, t.file(), id)
	}
	if o.TwoNode && o.Expected != 1 {
		return nil, t.die("expected_votes value (%d) invalid in two node mode", o.Expected)
	}
	if t.setting("m", "CMAN_MCAST_ADDR") != "" {
		fmt.Fprintf(t.env.Stderr, "%s: warning: no multicast address is used: knet sends to each node\n", t.name)
	}
	if err := localnode.ForCorosync(t.ctx, t.env, cfg, &o); err != nil {
		return nil, t.die("%v", err)
	}
	if o.Addresses, err = t.resolve(cfg); err != nil {
		return nil, err
	}
	conf, notes := corosyncconf.Translate(cfg, o)
	fatal := false
	for _, n := range notes {
		fmt.Fprintln(t.env.Stderr, n)
		fatal = fatal || n.Fatal
	}
	if fatal {
		return nil, t.die("Not joining, corosync cannot run with this configuration")
	}
	return conf, nil
}

// start starts corosync, through systemd where that runs.
func (t *tool) start() error {
	ctx, cancel := context.WithTimeout(t.ctx, startLimit)
	defer cancel()
	if systemd.Running() {
		// Its unit has haobox-config.service prepare the node, where that is
		// enabled. This is done, with the options of join.
		err := t.env.FS.WriteFile(preparedPath, nil, 0o600)
		if err == nil {
			err = systemd.Manager{}.Start(ctx, corosyncUnit)
			t.env.FS.Remove(preparedPath)
		}
		if err != nil {
			return t.die("corosync died: %v", err)
		}
	} else {
		var out bytes.Buffer
		// Without -f it goes to the background by itself, when it is ready.
		res, err := t.env.Runner.Run(ctx,
			platform.Cmd{Path: "corosync", Args: []string{"corosync", "-c", t.env.FS.Path(corosyncconf.Path)},
				Stdout: &out, Stderr: &out, Limit: startLimit})
		switch {
		case err != nil:
			return t.die("corosync daemon didn't start: %v", err)
		case !res.OK() && strings.TrimSpace(out.String()) != "":
			return t.die("corosync died: %s", strings.ReplaceAll(strings.TrimSpace(out.String()), "\n", "; "))
		case !res.OK():
			return t.die("corosync died during startup; see its log")
		}
	}
	for {
		c, err := corosync.DialCfg(ctx, corosync.Config{Limit: startLimit})
		if err == nil {
			return c.Close()
		}
		if t.env.Clock.Sleep(ctx, pollEvery/10) != nil {
			return t.die("corosync daemon didn't start: %v", err)
		}
	}
}
