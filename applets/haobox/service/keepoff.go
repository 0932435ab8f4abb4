// This file keeps a new service off the nodes on which its trial has failed, so that no status promises a failover to
// them. The cluster remembers a start that has failed. But it takes a server for healthy that runs on another store,
// or without one of its ports, so such a node is taken out of the service's failover domain.

package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// keepOff restricts the service d as its failed trials demand. It returns an error with advice for each of them.
func (r *trialRun) keepOff(ctx context.Context, d Definition, failed []attempt) error {
	if len(failed) == 0 {
		return nil
	}
	var suspects []string
	if _, s, err := r.ServiceStatus(ctx, d.ID()); err == nil {
		suspects = s.Suspects
	}
	all, info := allowedNodes(d), d.Info()
	left := nodesLeft(all, r.first.OwnerName, suspects, failed)
	name, lift := info.Name, ""
	var errs []error
	if len(left) < len(all) {
		settings := []Setting{{"prefer", strings.Join(left, ",")}, {"only", "true"}}
		if info.Prefers == nil { // The order of the nodes must not become a reason to move.
			settings = append(settings, Setting{"stay", "true"})
		}
		if err := r.apply(ctx, d.ID(), settings); err != nil {
			errs = append(errs, fmt.Errorf(`keep %s on the nodes where it works: %w; run "haobox service set %s `+
				`--prefer %s --only"`, name, err, shell.Word(name), shell.Word(settings[0].Value)))
		} else {
			r.Progress(fmt.Sprintf("%s may now run only on %s", name, phrase.Names(left)))
		}
		lift = fmt.Sprintf(`allow that node with "haobox service set %s --prefer %s --only=%t", `,
			shell.Word(name), shell.Word(strings.Join(info.Prefers, ",")), info.Only)
	}
	for _, a := range failed {
		fix, allow := "fix that there,", lift
		if a.mismatch.ByHost {
			fix = verify.FixedNameAdvice + "; then"
		}
		if slices.Contains(left, a.Node) {
			allow = ""
		}
		errs = append(errs, fmt.Errorf(`%s was added, but cannot fail over to %s: %s; %s %sand try again with `+
			`"haobox service move %s %[2]s"`, name, a.Node, a.Detail, fix, allow, shell.Word(name)))
	}
	return errors.Join(errs...)
}

// nodesLeft returns those of all nodes that may still run a service after some failed trials. home is its first node.
// The cluster does not count on suspects by itself.
func nodesLeft(all []string, home string, suspects []string, failed []attempt) []string {
	left := slices.Clone(all)
	for _, a := range failed {
		remembered := a.mismatch.String() == "" && slices.Contains(suspects, a.Node)
		switch {
		case a.mismatch.ByHost:
			return []string{home}
		case !remembered:
			left = slices.DeleteFunc(left, func(node string) bool { return node == a.Node })
		}
	}
	return left
}

// apply changes a service in a way that needs no restart.
func (o Operator) apply(ctx context.Context, id string, settings []Setting) error {
	spec, err := parseSpec(settings)
	if err != nil {
		return err
	}
	o.Progress = func(string) {} // The notes would warn of lines in cluster.conf that the user has not written.
	_, err = o.Change(ctx, spec, ApplyChange, func(doc *xmldoc.Document) error {
		d, err := Find(doc, id)
		if err != nil {
			return err
		}
		return spec.edit(d)
	})
	return err
}
