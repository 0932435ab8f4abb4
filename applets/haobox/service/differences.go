// This file records which differences between the nodes of a service are intended. The cluster compares what the nodes
// have installed for a service, and warns if they differ. Two attributes of the service silence that: compare_exclude
// has patterns for what is not compared, and compare_accepted has the fingerprints of differences that an
// administrator has accepted. A Spec holds the options of a command that adds or changes a service.

package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// maxAccepted is how many fingerprints a service may have. More would exceed the 4096 bytes that luci allows in an
// attribute.
const maxAccepted = 450

// intended is the part of a Spec that is about differences.
type intended struct {
	// exclude are added to compare_exclude.
	exclude resource.Exclusions
	// accept asks for the present differences to be accepted.
	accept bool
	// found is what the nodes have answered. They are asked once, however often the edit is repeated.
	found *api.PreflightResult
}

// CompareExclude takes patterns to add to compare_exclude, such as "/etc/shop/keys,*.pem".
func (s *Spec) CompareExclude(word string) error {
	patterns, err := resource.ParseExclusions(word)
	if err == nil && patterns == nil {
		return errors.New("give a pattern; to remove all patterns, write compare_exclude= instead")
	}
	s.intended.exclude = append(s.intended.exclude, patterns...)
	return err
}

// AcceptDifferences says whether to accept the present differences between the nodes.
func (s *Spec) AcceptDifferences(on bool) { s.intended.accept = on }

// editExclusions adds to compare_exclude. It leaves a list alone that has the patterns already.
func (s *Spec) editExclusions(d Definition) {
	for _, pattern := range s.intended.exclude {
		if have := resource.Outline(d.doc.Root).At(d.elem).Exclusions(); !slices.Contains(have, pattern) {
			d.elem.SetAttr(resource.AttrCompareExclude, strings.Join(append(have, pattern), ","))
		}
	}
}

// acceptDifferences sets compare_accepted of the service that a Spec has just edited, if it asks for that.
func (o Operator) acceptDifferences(ctx context.Context, s *Spec) error {
	x, d := &s.intended, s.edited
	if !x.accept || d.elem == nil { // elem is nil if the Spec has edited no service.
		return nil
	}
	if x.found == nil {
		found, err := o.findDifferences(ctx, d)
		if err != nil {
			return err
		}
		x.found = &found
	}
	// Warnings are the differences that are not accepted yet. Fingerprints also cover those that were accepted before
	// and still exist, so they replace the old value.
	if x.found.Warnings != nil {
		d.elem.SetAttr(resource.AttrCompareAccepted, strings.Join(x.found.Fingerprints, " "))
	}
	return nil
}

// findDifferences has the nodes of a service compared, and names each difference that is about to be accepted.
func (o Operator) findDifferences(ctx context.Context, d Definition) (api.PreflightResult, error) {
	found, err := api.Preflight.Call(ctx, o.Daemons(),
		api.PreflightRequest{Config: d.doc.UTF8(), Compare: d.ID()})
	if err != nil {
		return found, fmt.Errorf("compare the nodes: %w", err)
	}
	if len(found.Fingerprints) > maxAccepted {
		return found, fmt.Errorf("%s has too many differences to accept one by one; "+
			"leave out their directories with --compare-exclude DIRECTORY", d.Name())
	}
	for _, text := range found.Warnings {
		o.Progress("accepting that " + text)
	}
	if found.Warnings == nil {
		o.Progress("the nodes report no new differences that can be accepted")
	}
	return found, nil
}
