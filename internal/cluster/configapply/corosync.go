//go:build linux

// This file makes corosync.conf from a cluster.conf. The "overrides" are options of "cman_tool join" and environment
// variables CMAN_..., which replace values of cluster.conf. An option wins over its variable.

package configapply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// The limits of the overrides, from cman_tool(8) and cman(5).
const (
	maxVotes    = 255
	maxExpected = 1 << 16
	maxPort     = 65535
	maxNodeID   = 4096
	maxNodeName = 65
)

// managesCorosync reports whether the engine is a corosync whose file is made from cluster.conf.
func (n *Node) managesCorosync() bool {
	return localnode.StackOf(n.Env).GeneratesCorosyncConf()
}

// writeCorosync writes corosync.conf for the node named local, unless the administrator maintains it.
func (op *operation) writeCorosync(
	ctx context.Context, conf *config.Config, local string, crypto corosyncconf.Crypto,
) error {
	if localnode.KeepsCorosyncConf(op.Env) {
		return nil
	}
	text, err := op.translate(ctx, conf, local, crypto)
	if err != nil {
		return err
	}
	return op.installCorosync(ctx, text)
}

// rewriteCorosync is writeCorosync for a running node, which keeps its ciphers.
func (op *operation) rewriteCorosync(ctx context.Context, conf *config.Config, local string) error {
	if !op.managesCorosync() {
		return nil
	}
	return op.writeCorosync(ctx, conf, local, localnode.Crypto(op.Env))
}

// translate returns the text of corosync.conf, and reports what corosync cannot do as cluster.conf says.
func (op *operation) translate(
	ctx context.Context, conf *config.Config, local string, crypto corosyncconf.Crypto,
) ([]byte, error) {
	o := corosyncconf.Options{Local: local, Crypto: crypto, Detached: op.detached}
	err := op.applyOverrides(conf, &o)
	if err != nil {
		return nil, err
	}
	err = op.forCorosync(ctx, conf, &o)
	if err != nil {
		return nil, err
	}
	o.Addresses, err = op.resolveAll(ctx, conf)
	if err != nil {
		return nil, err
	}
	text, notes := corosyncconf.Translate(conf, o)
	for _, note := range notes {
		op.notify(Finding, note.String())
	}
	if slices.ContainsFunc(notes, func(n corosyncconf.Note) bool { return n.Fatal }) {
		return nil, errCorosyncRefuses
	}
	return text, nil
}

// forCorosync lets localnode.ForCorosync fill in o. It first restores the key file from this node's record of the
// secrets, even if the file has a wholly different key, because corosync reads that file again at each reload.
func (n *Node) forCorosync(ctx context.Context, conf *config.Config, o *corosyncconf.Options) error {
	if localnode.ManagesKey(n.Env, conf) {
		_ = keystore.Store{Env: n.Env, KeyConfirmed: true}.Repair(ctx) // The key is checked next.
	}
	return localnode.ForCorosync(ctx, n.Env, conf, o)
}

// applyOverrides adds the overrides to o. It refuses those with which no daemon would work.
func (op *operation) applyOverrides(conf *config.Config, o *corosyncconf.Options) (err error) {
	given, getenv := op.Overrides, op.Env.Getenv
	o.KeyFile = cmp.Or(given.KeyFile, getenv("CMAN_KEYFILE"))
	o.TwoNode = given.TwoNode || getenv("CMAN_2NODE") != ""
	id := 0
	numbers := []struct {
		to                      *int
		given, option, variable string
		most                    int
	}{
		{&o.Votes, given.Votes, "v", "CMAN_VOTES", maxVotes},
		{&o.Expected, given.Expected, "e", "CMAN_EXPECTEDVOTES", maxExpected},
		{&o.Port, given.Port, "p", "CMAN_IP_PORT", maxPort},
		{&id, given.NodeID, "N", "CMAN_NODEID", maxNodeID},
	}
	for _, n := range numbers { // 0 stands for an override that is not given.
		text, source := n.given, "argument to "+n.option
		if text == "" {
			text, source = cmp.Or(getenv(n.variable), "0"), n.variable
		}
		value, err := strconv.ParseUint(text, 10, 31) // 31 bits fit into any int.
		if err != nil {
			return fmt.Errorf("%s (%s) is not an integer", source, text)
		}
		*n.to = int(value)
		if *n.to > n.most {
			return fmt.Errorf("argument to %s (%d) must be between 1 and %d", n.option, *n.to, n.most)
		}
	}
	name := cmp.Or(given.ClusterName, getenv("CMAN_CLUSTER_NAME"))
	node := conf.Node(o.Local)
	// The daemons take the name and the ID from cluster.conf, so these two overrides may only repeat what it says.
	idDiffers := id != 0 && node != nil && id != node.ID
	switch {
	case len(name) > config.ShortClusterName && name != conf.Name:
		return fmt.Errorf("%w. It must be %d characters or fewer", errLongClusterName, config.ShortClusterName)
	case name != "" && name != conf.Name:
		return fmt.Errorf("the cluster is called %s in %s, and no daemon would work in %s: change the name there",
			conf.Name, op.file(), name)
	case idDiffers:
		return fmt.Errorf("node %s has the id %d in %s, and no daemon would work with %d: change the id there",
			o.Local, node.ID, op.file(), id)
	case o.TwoNode && o.Expected != 1:
		return fmt.Errorf("expected_votes value (%d) invalid in two node mode", o.Expected)
	}
	if cmp.Or(given.Multicast, getenv("CMAN_MCAST_ADDR")) != "" {
		op.infof("warning: no multicast address is used: knet sends to each node")
	}
	return nil
}

// keepCorosyncEdit keeps a copy of corosync.conf if a person has changed it, before text replaces the file. The copy
// is marked Undone if the person loses something: a setting that they added, and that text lacks.
func (op *operation) keepCorosyncEdit(ctx context.Context, text []byte) error {
	edited, generated := localnode.CorosyncEdit(op.Env)
	if edited == nil || bytes.Equal(edited, text) {
		return nil
	}
	lines := func(conf []byte) (all []string) {
		for line := range strings.Lines(string(conf)) {
			all = append(all, strings.Join(strings.Fields(line), ""))
		}
		return all
	}
	known := slices.Concat(lines(generated), lines(text))
	kept := keystore.Copy{Of: corosyncconf.Path, Undone: slices.ContainsFunc(lines(edited), func(line string) bool {
		isSetting := line != "" && line[0] != '#'
		return isSetting && !slices.Contains(known, line)
	})}
	op.infof("warning: %s was changed by hand, and is generated again; a copy is kept in %s", kept.Of, kept.Path())
	return keystore.Store{Env: op.Env}.Keep(ctx, kept, edited, "generated "+kept.Of+" again, which was altered")
}

// installCorosync writes corosync.conf. The first file that haobox has not made is kept beside it.
func (op *operation) installCorosync(ctx context.Context, text []byte) error {
	if err := op.keepCorosyncEdit(ctx, text); err != nil {
		return err
	}
	const backup = corosyncconf.Path + ".before-haobox"
	old, err := op.Env.FS.ReadFile(corosyncconf.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", corosyncconf.Path, err)
	}
	_, backupErr := op.Env.FS.Stat(backup)
	foreign := err == nil && !corosyncconf.Ours(old)
	if foreign && errors.Is(backupErr, fs.ErrNotExist) {
		mode := fs.FileMode(0o600)
		if info, err := op.Env.FS.Stat(corosyncconf.Path); err == nil {
			mode = info.Mode().Perm() // It may have the key in it.
		}
		err = op.Env.FS.WriteFile(backup, old, mode)
		if err != nil {
			return fmt.Errorf("back up %s: %w", corosyncconf.Path, err)
		}
	}
	// GeneratedPath is our copy of corosync.conf, by which edits are detected. An old copy would make the new file
	// look edited, so it goes first. If the new copy then cannot be written, edits only go unnoticed.
	_ = op.Env.FS.Remove(corosyncconf.GeneratedPath)
	err = op.write(corosyncconf.Path, text, 0o644)
	if err != nil {
		return fmt.Errorf("write %s: %w", corosyncconf.Path, err)
	}
	_ = op.write(corosyncconf.GeneratedPath, text, 0o600)
	return nil
}
